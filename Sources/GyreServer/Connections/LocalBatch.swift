import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// Passes many requests of a `LocalClient` to the node, as fast as the memory budget allows. Confined to the shell's
/// loop.
final class LocalBatch {
    /// The maximum number of requests in flight, so that several batches fit in the limits of one local client.
    private static let inFlightMax = 256

    private let caller: LocalCaller
    private let requests: [ClientRequest]
    private let timeout: TimeSpan
    private let valueBytesMax: Int
    private let promise: EventLoopPromise<[ClientResponse]>
    private var responses: [ClientResponse]
    private var started = 0
    private var inFlight = 0
    /// The number of gets in flight that return values.
    private var reads = 0 { didSet { self.caller.shell.coming.count(self.reads, inPlaceOf: oldValue) } }
    /// The size of the values received, which count in the memory budget until the batch ends.
    private var valueBytes = 0
    private var pace = AnswerPace()
    private var isScheduled = false

    /// Once the gets have returned `valueBytesMax` bytes, the remaining ones fail.
    init(
        _ requests: [ClientRequest], timeout: TimeSpan, valueBytesMax: Int, of caller: LocalCaller,
        promise: EventLoopPromise<[ClientResponse]>
    ) {
        self.caller = caller
        self.requests = requests
        self.timeout = timeout
        self.valueBytesMax = valueBytesMax
        self.promise = promise
        self.responses = Array(repeating: .failed(.tooLarge(.messageBytes, valueBytesMax)), count: requests.count)
    }

    /// Starts as many requests as fit, and ends the batch after the last response.
    func proceed() {
        self.isScheduled = false
        while self.started < self.requests.count, self.inFlight < Self.inFlightMax {
            let isRead = if case .get(let get) = self.requests[self.started] { !get.headOnly } else { false }
            if isRead, self.reads > 0, (self.reads + 1) * self.pace.bytesExpected > self.caller.shell.answerRoom {
                break
            }
            self.started += 1
            if !isRead || self.valueBytes < self.valueBytesMax { self.start(self.started - 1, isRead: isRead) }
        }
        guard self.inFlight == 0, !self.isScheduled else { return }
        self.caller.shell.memory.give(self.valueBytes)
        self.promise.succeed(self.responses)
    }

    private func start(_ place: Int, isRead: Bool) {
        self.inFlight += 1
        if isRead { self.reads += 1 }
        let answered = self.caller.loop.makePromise(of: ClientResponse.self)
        answered.futureResult.assumeIsolated().whenSuccess { self.take($0, at: place, isRead: isRead) }
        self.caller.submit(self.requests[place], timeout: self.timeout, nil, answered)
    }

    private func take(_ response: ClientResponse, at place: Int, isRead: Bool) {
        self.inFlight -= 1
        if isRead {
            self.reads -= 1
            self.pace.note(response)
        }
        if isRead, case .found(let record) = response {
            if self.valueBytes < self.valueBytesMax {
                self.responses[place] = response
                self.valueBytes += record.readableBytes
                self.caller.shell.memory.count(record.readableBytes)
            }
        } else {
            self.responses[place] = response
        }
        // The next requests start together after the responses of this turn, so that they share messages and commits.
        guard !self.isScheduled else { return }
        self.isScheduled = true
        self.caller.loop.assumeIsolated().execute { self.proceed() }
    }
}
