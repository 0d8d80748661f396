import GyreExecutor

/// The memory for the reply of one command, from when the command has run until the reply is handed to its client.
struct ReplyReservation: ~Copyable {
    enum Outcome {
        /// The memory for the reply is reserved.
        case kept(Reply)
        /// There is no room for a reply of `bytes`, and the command has changed nothing.
        case refused(Reply, bytes: Int)
        /// The work has to pause, and runs the command again afterwards.
        case paused((Execution) -> Void)
    }

    private let memory: any Memory
    private var reservation: Reservation

    init(in memory: any Memory) {
        self.memory = memory
        self.reservation = Reservation(in: memory)
    }

    /// Reserves memory before the command runs. Returns false if there is no room.
    mutating func reserve(_ bytes: Int) -> Bool { self.reservation.grow(by: bytes) }

    mutating func release() { self.reservation.bytes = 0 }

    /// Runs a command, and undoes it if there is no memory for its reply.
    mutating func run(in transaction: inout Transaction, isWrite: Bool, _ command: (inout Transaction) -> Reply)
        -> Outcome
    {
        let before = transaction.allowsUndo ? transaction : nil
        let reply = command(&transaction)
        guard transaction.missing.isEmpty else { return .paused { $0.readSegments() } }
        self.release()
        let bytes = reply.bytesExpected
        guard let refusal = self.memory.refusal(ofReply: bytes) else {
            if bytes > Reservation.freeBytes { self.reservation.bytes = bytes }
            return .kept(reply)
        }
        if isWrite {
            guard let before else { return .paused { $0.beginAgainAllowingUndo() } }
            transaction = before
        }
        return .refused(refusal, bytes: bytes)
    }
}
