/// Totals of the writes that occupy memory. They are updated incrementally, and `Node.checkInvariants` recounts them.
struct WriteLoad {
    /// The writes that still wait for replicas after their client was answered, and the bytes of their records.
    var answered = 0
    var answeredBytes = 0
    /// The answered writes that still wait for the local disk, and the bytes of their values.
    var silent = 0
    var silentBytes = 0
    /// The bytes of records from other coordinators that wait for the disk.
    var recordBytes = 0
}
