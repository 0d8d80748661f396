import GyreData

/// Orders the commands of an `EXEC` that run individually instead of as one transaction.
///
/// A command that makes data available to consumers, such as a push, is in a later stage than all earlier writes of
/// other keys. Any other command is in the earliest stage that preserves the order on its own key. A stage begins when
/// the previous one has finished.
final class ExecStages {
    /// A new stage begins after this many commands, so that the node is not overloaded by starting all at once.
    private static let commandsMax = 512

    private var count = 0
    /// The `PendingCommand.number` of the first command.
    private(set) var firstNumber: UInt32?
    /// The commands of each stage that has not begun. Commands of the first stage start immediately.
    private var stages: [[PendingCommand]] = [[]]
    private var stageOfKey: [UInt64: Int] = [:]
    /// The earliest stage for new commands. A command with several keys raises it, because it conflicts with all keys.
    private var floor = 0
    /// The last stage with a write, and the token of its key (nil for several keys). `lastOtherWrite` is the last stage
    /// with a write of another key. A stage of -1 means none.
    private var lastWrite: (stage: Int, token: UInt64?) = (-1, nil)
    private var lastOtherWrite = -1
    private var current = 0
    /// The number of unfinished commands in the current stage.
    private var running = 0
    /// Whether the next command to be added makes data available to consumers.
    var feedsConsumers = false
    /// Whether a write has failed for a reason other than its arguments. If so, no further stage runs.
    var hasFailed = false
    /// Whether commands are being added or stages started. Meanwhile, a finished command does not start the next stage.
    var isBusy = true

    /// Whether every stage has begun.
    var hasBegunAll: Bool { self.current == self.stages.count - 1 }

    /// Assigns a command to a stage. Returns true if it may start now.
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

    /// Records that a command of the current stage has finished.
    func noteEnd() { self.running -= 1 }

    /// Whether the current stage has finished and another one follows.
    var isNextDue: Bool { self.running == 0 && !self.hasBegunAll }

    /// Advances to the next stage and returns its commands.
    func next() -> [PendingCommand] {
        self.current += 1
        self.running = self.stages[self.current].count
        return self.stages[self.current].takeAll()
    }
}
