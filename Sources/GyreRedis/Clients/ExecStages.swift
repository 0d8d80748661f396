import GyreData

/// The order in which the commands of an `EXEC` begin that run each by itself.
///
/// A command that hands something to consumers, such as a push, is in a later stage than all earlier writes of other keys. Everything else is in the
/// earliest stage that keeps the order of its own key. A stage begins when the one before is over.
final class ExecStages {
    /// After so many commands a new stage begins, so that the node has room for them.
    private static let commandsMax = 512

    private var count = 0
    /// The `PendingCommand.number` of its first command.
    private(set) var firstNumber: UInt32?
    /// The commands of each stage that has not begun. Those of the first begin at once.
    private var stages: [[PendingCommand]] = [[]]
    private var stageOfKey: [UInt64: Int] = [:]
    /// The stage of the latest command of several keys, which concerns all.
    private var floor = 0
    /// The last stage with a write and its key, nil for several; and the last stage with a write of another key. -1 for none.
    private var lastWrite: (stage: Int, token: UInt64?) = (-1, nil)
    private var lastOtherWrite = -1
    private var current = 0
    /// Commands of the current stage that are not over.
    private var running = 0
    /// Whether the command that is added next hands something to consumers.
    var feedsConsumers = false
    /// Whether a write has failed for another reason than its arguments. No further stage runs then.
    var hasFailed = false
    /// Whether stages are being filled or begun.
    var isBusy = true

    /// Whether every stage has begun.
    var hasBegunAll: Bool { self.current == self.stages.count - 1 }

    /// Gives a command its stage; true where it may begin now.
    func add(_ command: PendingCommand) -> Bool {
        let access = command.access
        if self.count == 0 { self.firstNumber = command.number }
        self.count += 1
        if self.count.isMultiple(of: Self.commandsMax) { self.floor = self.stages.count }
        var stage = max(self.floor, access.token.map { self.stageOfKey[$0] ?? 0 } ?? self.stages.count - 1)
        if self.feedsConsumers {
            let isSameKey = access.token != nil && access.token == self.lastWrite.token
            stage = max(stage, 1 + (isSameKey ? self.lastOtherWrite : self.lastWrite.stage))
        }
        if let token = access.token {
            self.stageOfKey[token] = stage
        } else if access.mode != .publish {
            self.floor = stage
        }
        if access.isWrite { self.noteWrite(of: access.token, in: stage) }
        if stage == self.stages.count { self.stages.append([]) }
        if stage == 0 { self.running += 1 } else { self.stages[stage].append(command) }
        return stage == 0
    }

    private func noteWrite(of token: UInt64?, in stage: Int) {
        if token != nil, token == self.lastWrite.token {
            self.lastWrite.stage = stage
        } else if stage > self.lastWrite.stage {
            (self.lastOtherWrite, self.lastWrite) = (self.lastWrite.stage, (stage, token))
        } else {
            self.lastOtherWrite = max(self.lastOtherWrite, stage)
        }
    }

    /// A command of the current stage is over.
    func noteEnd() { self.running -= 1 }

    /// Whether the current stage is over, and another one follows.
    var isNextDue: Bool { self.running == 0 && !self.hasBegunAll }

    /// The commands of the stage that is due.
    func next() -> [PendingCommand] {
        self.current += 1
        self.running = self.stages[self.current].count
        return self.stages[self.current].takeAll()
    }
}
