import Synchronization
import TestProcess
import Testing

extension Trait where Self == IssueHandlingTrait {
    /// Adds the logs of a test's `ServedNode`s to each of its failures.
    static var showsNodeLogs: Self {
        .compactMapIssues { issue in
            var issue = issue
            issue.comments += NodeLogs.ofCurrentTest.map { Comment(rawValue: $0) }
            return issue
        }
    }
}

/// The logs of the nodes that each test has started.
enum NodeLogs {
    private struct Entry {
        let test: Test.ID?
        let log: NodeLog
        /// Saved before the file is removed: an error that a test throws is recorded after its nodes are released.
        var savedTail: String?
    }

    /// The cases of a parameterized test share an ID, so only the nodes that were started last are shown.
    private static let shownMax = 5
    private static let entries = Mutex<[Entry]>([])

    static func register(_ log: NodeLog) {
        let entry = Entry(test: Test.current?.id, log: log)
        self.entries.withLock { $0.append(entry) }
    }

    /// Keeps the end of a log whose file is about to be removed.
    static func save(_ log: NodeLog) {
        let tail = log.tail()
        self.entries.withLock { entries in
            for index in entries.indices where entries[index].log.path == log.path { entries[index].savedTail = tail }
        }
    }

    static var ofCurrentTest: [String] {
        let test = Test.current?.id
        let entries = self.entries.withLock { $0.filter { $0.test == test } }
        return entries.suffix(self.shownMax).map { $0.savedTail ?? $0.log.tail() }
    }
}
