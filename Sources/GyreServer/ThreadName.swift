import Glibc
package import NIOCore

/// Names threads for `top -H` and debuggers.
package enum ThreadName {
    /// Names the thread of `loop`. The kernel truncates the name to 15 bytes (proc(5)).
    package static func set(_ name: String, of loop: any EventLoop) {
        loop.execute {
            let file = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
            guard file >= 0 else { return }
            _ = write(file, name, name.utf8.count)
            close(file)
        }
    }
}
