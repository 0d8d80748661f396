import GyreBase
import GyreHistory
import Testing

/// Times are in milliseconds.
func operation(_ began: Int64, _ ended: Int64, _ commands: [HistoryCommand], _ outcome: HistoryOperation.Outcome)
    -> HistoryOperation
{
    HistoryOperation(
        client: "c", commands: commands, began: Instant(nanoseconds: began * 1_000_000),
        ended: Instant(nanoseconds: ended * 1_000_000), outcome: outcome)
}

func completed(
    _ began: Int64, _ ended: Int64, _ action: HistoryCommand.Action, _ result: HistoryResult, key: String = "k"
) -> HistoryOperation {
    operation(began, ended, [HistoryCommand(key, action)], .completed([result]))
}

func unknown(_ began: Int64, _ ended: Int64, _ action: HistoryCommand.Action, isFenced: Bool = false)
    -> HistoryOperation
{
    operation(began, ended, [HistoryCommand("k", action)], .unknown(isFenced: isFenced))
}

@Suite struct HistoryCheckerTests {
    private func kinds(_ history: [HistoryOperation]) -> [HistoryFinding.Kind] {
        HistoryChecker().check(history).map(\.kind)
    }

    @Test func commandsOfAPipelineKeepTheirOrder() {
        func pipeline(_ name: String, _ operations: HistoryOperation...) -> [HistoryOperation] {
            operations.enumerated().map { index, operation in
                var operation = operation
                operation.place = HistoryOperation.PipelinePlace(pipeline: name, index: index)
                return operation
            }
        }
        let writes = pipeline("w", completed(0, 9, .set("1"), .ok, key: "a"), completed(0, 9, .set("1"), .ok, key: "b"))
        let stale = completed(1, 8, .get, .null, key: "a")
        let fresh = completed(1, 8, .get, .string("1"), key: "b")
        #expect(self.kinds(writes + [fresh, stale]) == [])
        #expect(self.kinds(writes + pipeline("r", stale, fresh)) == [])
        #expect(self.kinds(writes + pipeline("r", fresh, stale)) == [.violation])
    }

    @Test(arguments: UInt64(0)..<5) func manyConcurrentPipelinesAreDecidedQuickly(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var values: [String: String] = [:]
        var history: [HistoryOperation] = []
        var lengths = [Int](repeating: 0, count: 14)
        for pipeline in lengths.indices.flatMap({ repeatElement($0, count: 6) }).shuffled(using: &random) {
            let key = lengths[pipeline] % 2 == 0 ? "a" : "b"
            var operation = completed(0, 9, .get, values[key].map(HistoryResult.string) ?? .null, key: key)
            if values[key] == nil || random.chance(1, in: 2) {
                values[key] = "\(history.count)"
                operation = completed(0, 9, .set("\(history.count)"), .ok, key: key)
            }
            operation.place = HistoryOperation.PipelinePlace(pipeline: "p\(pipeline)", index: lengths[pipeline])
            lengths[pipeline] += 1
            history.append(operation)
        }
        history.sort { ($0.place?.pipeline ?? "") < ($1.place?.pipeline ?? "") }
        #expect(HistoryChecker(stepsMax: 200_000).check(history).isEmpty)
    }

    /// Writes pile up like this while a lock is waiting for a node. `a=1` is a `SET`, and `a?1` is a `GET` with its reply.
    @Test func pipelinesOfUnseenWritesAreDecidedQuickly() {
        let pipelines: [(began: Int64, ended: Int64, commands: String)] = [
            (0, 1, "a=first b=first"), (2, 82, "a=u1 b=u2"), (2, 82, "b=early a=early"),
            (3, 224, "a=u3 b=u4 a=u5 b=u6"), (4, 225, "a=u7 b=u8 a=u9 b=u10"), (5, 225, "a=u11 b=u12 a=u13 b=u14"),
            (6, 202, "b=own a=u15 b?own"), (7, 244, "a=u16 b=u17 a=third b=fourth a=fifth b=sixth"),
            (8, 202, "b=late a?third b?late a=u18 b=u19 a=u20"), (9, 225, "b=middle a=u21"),
            (80, 90, "b?early a?early"), (85, 243, "a?early b?early a=u22 b?middle a=u23"),
            (91, 95, "a?early b?early"), (122, 134, "b?fourth"), (164, 264, "b?sixth a?fifth"),
        ]
        var history: [HistoryOperation] = []
        for (number, pipeline) in pipelines.enumerated() {
            for (index, word) in pipeline.commands.split(separator: " ").enumerated() {
                let key = String(word.prefix(1))
                let value = String(word.dropFirst(2))
                var operation =
                    word.contains("=")
                    ? completed(pipeline.began, pipeline.ended, .set(value), .ok, key: key)
                    : completed(pipeline.began, pipeline.ended, .get, .string(value), key: key)
                operation.place = HistoryOperation.PipelinePlace(pipeline: "p\(number)", index: index)
                history.append(operation)
            }
        }
        #expect(HistoryChecker(stepsMax: 1_000).check(history).isEmpty)
    }

    @Test func commandsReplyAsInRedis() {
        let conversation: [(action: HistoryCommand.Action, result: HistoryResult?)] = [
            (.get, .null), (.setIfPresent("a"), .null), (.delete, .integer(0)), (.require(nil), .ok),
            (.setIfAbsent("b"), .ok), (.setIfAbsent("c"), .null), (.get, .string("b")), (.require(nil), nil),
            (.increment(by: 1), .error), (.push("x"), .error), (.setIfPresent("d"), .ok), (.getDelete, .string("d")),
            (.decrementIfPositive, .null), (.get, .null), (.increment(by: 1), .integer(1)),
            (.decrementIfPositive, .integer(0)), (.decrementIfPositive, .null), (.get, .string("0")),
            (.set("+1"), .ok), (.increment(by: 1), .error), (.set("\(Int.max)"), .ok), (.increment(by: 1), .error),
            (.delete, .integer(1)), (.pop, .null), (.range, .list([])), (.push("x"), .integer(1)),
            (.push("y"), .integer(2)), (.getDelete, .error), (.range, .list(["x", "y"])), (.pop, .string("x")),
            (.pop, .string("y")), (.delete, .integer(0)), (.discard, .ok), (.set("e"), .ok), (.discard, .ok),
            (.get, .null),
        ]
        var value: HistoryValue?
        for (index, step) in conversation.enumerated() {
            #expect(step.action.apply(to: &value) == step.result, "step \(index)")
        }
    }

    @Test func readMayMissOnlyAConcurrentWrite() {
        let write = completed(0, 2, .set("a"), .ok)
        #expect(self.kinds([write, completed(2, 3, .get, .null)]) == [])
        #expect(self.kinds([write, completed(3, 4, .get, .null)]) == [.violation])
    }

    @Test func failedWriteHasNoEffect() {
        let write = operation(0, 1, [HistoryCommand("k", .set("a"))], .failed)
        #expect(self.kinds([write, completed(2, 3, .get, .null)]) == [])
        #expect(self.kinds([write, completed(2, 3, .get, .string("a"))]) == [.violation])
    }

    @Test func unknownWriteTakesEffectAtMostOnceAndNotBeforeItBegan() {
        let late = [unknown(2, 3, .set("a")), completed(4, 5, .set("b"), .ok), completed(6, 7, .get, .string("a"))]
        #expect(self.kinds(late) == [])
        #expect(self.kinds(late + [completed(8, 9, .get, .string("b"))]) == [.violation])
        #expect(self.kinds([late[0], completed(0, 1, .get, .string("a"))]) == [.violation])
        let again = [completed(8, 9, .set("c"), .ok), completed(10, 11, .get, .string("a"))]
        #expect(self.kinds(late + again) == [.violation])
    }

    @Test func fencedWriteDoesNotFollowAWriteThatBeganAfterItEnded() {
        let fenced = unknown(0, 3, .set("a"), isFenced: true)
        let read = completed(6, 7, .get, .string("a"))
        #expect(self.kinds([fenced, completed(4, 5, .set("b"), .ok), read]) == [.violation])
        #expect(self.kinds([fenced, completed(3, 5, .set("b"), .ok), read]) == [])
        #expect(self.kinds([fenced, completed(4, 5, .get, .null), read]) == [])
        #expect(self.kinds([fenced, completed(4, 5, .set("b"), .ok, key: "other"), read]) == [])
    }

    @Test(
        arguments: [(.anyNode, true), (.node(1), true), (.node(2), false)]
            as [(HistoryOperation.NoOpFence, Bool)])
    func writeThatChangesNothingFences(rule: HistoryOperation.NoOpFence, isViolation: Bool) {
        var fenced = unknown(0, 3, .set("a"), isFenced: true)
        fenced.noOpFence = rule
        var delete = completed(4, 5, .delete, .integer(0))
        delete.node = 1
        let history = [fenced, delete, completed(6, 7, .get, .string("a"))]
        #expect(self.kinds(history) == (isViolation ? [.violation] : []))
    }

    @Test func unknownDecrementDoesNotMakeTheStockNegative() {
        let checker = HistoryChecker(initialValues: ["k": .string("1")])
        let sales = [unknown(0, 1, .decrementIfPositive), completed(2, 3, .decrementIfPositive, .integer(0))]
        #expect(checker.check(sales + [completed(4, 5, .get, .string("0"))]).isEmpty)
        #expect(checker.check(sales + [completed(4, 5, .get, .string("-1"))]).map(\.kind) == [.violation])
    }

    @Test func readSeesAllOrNoneOfATransaction() {
        let keys = ["a", "b"]
        let write = operation(0, 9, keys.map { HistoryCommand($0, .set("1")) }, .completed([.ok, .ok]))
        let reads = keys.map { HistoryCommand($0, .get) }
        #expect(self.kinds([write, operation(1, 2, reads, .completed([.null, .null]))]) == [])
        #expect(self.kinds([write, operation(1, 2, reads, .completed([.string("1"), .null]))]) == [.violation])
        let separateReads = [completed(1, 2, .get, .string("1"), key: "a"), completed(3, 4, .get, .null, key: "b")]
        #expect(HistoryChecker().check([write] + separateReads).map(\.keys) == [keys])
    }

    @Test func onlyOneWatchedTransactionReplacesAValue() {
        let swaps = ["a", "b"].map { value in
            operation(0, 1, [.require(nil), .set(value)].map { HistoryCommand("k", $0) }, .completed([.ok, .ok]))
        }
        #expect(self.kinds([swaps[0]]) == [])
        #expect(self.kinds(swaps) == [.violation])
    }

    @Test func searchThatReachesItsLimitIsNotASuccess() {
        let history = (0..<20).map { completed(0, 1, .increment(by: 1), .integer($0 + 1)) }
        #expect(self.kinds(history) == [])
        #expect(HistoryChecker(stepsMax: 5).check(history).map(\.kind) == [.undecided])
    }

    @Test func counterexampleOmitsUnrelatedOperations() {
        let writes = (0..<50).map { (number: Int64) in completed(2 * number, 2 * number + 1, .set("v\(number)"), .ok) }
        let findings = HistoryChecker().check(writes + [completed(100, 101, .get, .string("v7"))])
        let expected = """
            the history of k is not linearizable: no order explains the marked reply
                [14.000–15.000 ms] c: SET k v7 -> OK
                [98.000–99.000 ms] c: SET k v49 -> OK
              > [100.000–101.000 ms] c: GET k -> v7
            """
        #expect(findings.map(\.description) == [expected])
    }
}
