/// Writes whose clients have their answer, and what writes keep in memory. Sums kept by hand; `Node.checkInvariants` recounts them.
struct WriteLoad {
    /// Writes that were answered and still wait for replicas, and the bytes of their records.
    var answered = 0
    var answeredBytes = 0
    /// Of those, the ones that the own disk has not answered, and the bytes of their values.
    var silent = 0
    var silentBytes = 0
    /// Bytes of records of other coordinators that wait for the disk.
    var recordBytes = 0
}
