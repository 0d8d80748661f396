import GyreBase
import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// Commands of this node's clients that read a key and write it back. Those that come while one is under way for their key are done together
/// afterwards, in order: one read and one write for all of them, however many clients want the same key.
///
/// They come to their end though their clients are gone. Confined to the shell's loop.
final class KeySteps {
    /// One command: what it does, and whom its answer goes to.
    struct Part {
        let id: RequestID
        let run: RespAction.Run
        let done: (RespAnswer) -> Void
    }

    /// The commands of one key: those of the step under way with what they come to, and those of the next.
    private final class Line {
        let name: ObjectName
        var running: [Part] = []
        var answers: [RespAnswer] = []
        /// What is counted for long ones among them.
        var answerBytes = 0
        var news: RespNews?
        var waiting: [Part]

        init(_ name: ObjectName, _ first: Part) { (self.name, self.waiting) = (name, [first]) }
    }

    /// Who has waited so long for a write that failed would wait as long again for its own.
    private static let patience = TimeSpan.seconds(1)
    private static let notBegun =
        "UNAVAILABLE an earlier write to this key got no answer; this command was not run, try again"

    private unowned let shell: NodeShell
    private let cells: CellStore
    /// A key is there while a step is under way.
    private var lines: [ObjectName: Line] = [:]

    init(_ shell: NodeShell, _ cells: CellStore) { (self.shell, self.cells) = (shell, cells) }

    /// Does `part` with the key now or with the next step.
    func add(_ part: Part, to name: ObjectName) {
        guard let line = self.lines[name] else {
            let line = Line(name, part)
            self.lines[name] = line
            return self.begin(line)
        }
        guard line.waiting.count < CellStore.waitingMax else { return part.done(.overloaded) }
        line.waiting.append(part)
    }

    // By hand and not as a `RespPlan`, since this is the way of most commands that change something.
    private func begin(_ line: Line) {
        guard let id = line.waiting.first?.id else {
            self.lines[line.name] = nil
            return
        }
        self.cells.read(line.name, hold: id) { result in
            // Whoever has come until now takes part.
            swap(&line.waiting, &line.running)
            switch result {
            case .failure(let refusal): self.end(line, id, refusal.answer)
            case .success(var cell):
                for part in line.running { line.answers.append(self.run(part, on: &cell, line)) }
                line.news = cell.news(line.name)
                // A put that is done lets go of the key by itself.
                let puts = cell.isChanged && cell.value != nil
                let began = self.shell.now.instant
                self.cells.write(cell, line.name, id) { failure in
                    var refused: [Part] = []
                    if failure != nil, self.shell.now.instant.since(began) >= Self.patience {
                        swap(&refused, &line.waiting)
                    }
                    self.end(line, puts && failure == nil ? nil : id, failure)
                    for part in refused { part.done(.error(Self.notBegun)) }
                }
            }
        }
    }

    /// A command that hands a long value back is not done where there is no memory for that.
    private func run(_ part: Part, on cell: inout RespCell, _ line: Line) -> RespAnswer {
        guard cell.kind == nil, cell.bytes > MemoryBudget.shortAnswerBytes else { return part.run(&cell) }
        let before = self.shell.hasRoom(for: cell.bytes) ? nil : cell
        let answer = part.run(&cell)
        let bytes = answer.bytesExpected
        if let before, !self.shell.hasRoom(for: bytes) {
            cell = before
            return .overloaded
        }
        self.shell.memory.count(bytes)
        line.answerBytes += bytes
        return answer
    }

    private func end(_ line: Line, _ held: RequestID?, _ failure: RespAnswer?) {
        if let held { self.shell.deliver(.release(held)) }
        if let news = line.news.take(), failure == nil { self.shell.tell([news]) }
        for (place, part) in line.running.enumerated() { part.done(failure ?? line.answers[place]) }
        if line.answerBytes > 0 { self.shell.memory.give(line.answerBytes) }
        (line.running, line.answers, line.answerBytes) = ([], [], 0)
        self.begin(line)
    }
}
