public import GyreBase

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

extension WallTime {
    /// The time on this machine's clock. A clock that is set before 1970 reads as zero.
    ///
    /// It can jump, and it can differ from the cluster's time. Do not measure durations with it.
    public static var current: WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(milliseconds: UInt64(clamping: time.tv_sec * 1_000 + time.tv_nsec / 1_000_000))
    }
}
