// CoreFoundation also declares `timespec`. A whole-module build finds that declaration first, through the other files.
import CoreFoundation
import Glibc

enum ThreadClock {
    /// The processor time that the calling thread has used.
    static var seconds: Double {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }
}
