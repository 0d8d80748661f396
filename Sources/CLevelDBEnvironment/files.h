#ifndef GYRE_FILES_H
#define GYRE_FILES_H

#if !__has_include(<leveldb/env.h>)
#error "leveldb/env.h is missing. Debian and Ubuntu: apt-get install libleveldb-dev libsnappy-dev"
#endif
#include <errno.h>
#include <fcntl.h>
#include <leveldb/env.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <atomic>
#include <string>

namespace gyre {

using leveldb::Slice;
using leveldb::Status;

inline Status failure(const std::string &name) { return Status::IOError(name, strerror(errno)); }

/// What becomes of a call that finds the disk full or no descriptor left. Neither says anything about what is stored, and both pass:
/// while the database serves, the call is tried again until it succeeds, and nothing is acknowledged meanwhile. Any thread.
class Shortage {
  public:
    /// `spare` is a file that may be removed to make room; empty for none.
    explicit Shortage(std::string spare) : spare_(std::move(spare)) {}

    void setWaits(bool waits) { waits_ = waits; }

    /// Whether a call that failed with `error` is to be made once more; comes back after a while where that is of use.
    bool mayPass(int error) {
        const bool isFull = error == ENOSPC || error == EDQUOT;
        if (!isFull && error != EMFILE && error != ENFILE) return false;
        if (isFull && !spare_.empty() && unlink(spare_.c_str()) == 0) return true;
        if (!waits_) return false;
        const timespec pause{0, 50'000'000};
        nanosleep(&pause, nullptr);
        return true;
    }

  private:
    const std::string spare_;
    std::atomic<bool> waits_{false};
};

/// A descriptor, or -1 and `errno`.
inline int openFile(const std::string &name, int flags, Shortage &shortage) {
    while (true) {
        const int descriptor = open(name.c_str(), flags | O_CLOEXEC, 0644);
        if (descriptor >= 0) return descriptor;
        const int error = errno;
        if (error != EINTR && !shortage.mayPass(error)) {
            errno = error;
            return -1;
        }
    }
}

/// Writes all of it at `offset`, or says why not.
inline Status writeAll(
    int descriptor, const std::string &name, const char *bytes, size_t count, size_t offset, Shortage &shortage) {
    while (count > 0) {
        const ssize_t written = pwrite(descriptor, bytes, count, static_cast<off_t>(offset));
        if (written < 0) {
            const int error = errno;
            if (error == EINTR || shortage.mayPass(error)) continue;
            errno = error;
            return failure(name);
        }
        bytes += written;
        count -= static_cast<size_t>(written);
        offset += static_cast<size_t>(written);
    }
    return Status::OK();
}

/// Makes the names in the directory of `name` durable.
inline Status syncDirectoryOf(const std::string &name, Shortage &shortage) {
    const size_t slash = name.rfind('/');
    const std::string path = slash == std::string::npos ? "." : name.substr(0, slash + 1);
    const int descriptor = openFile(path, O_RDONLY | O_DIRECTORY, shortage);
    if (descriptor < 0) return failure(path);
    Status status = fsync(descriptor) == 0 ? Status::OK() : failure(path);
    close(descriptor);
    return status;
}

}  // namespace gyre

#endif
