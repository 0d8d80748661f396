#ifndef GYRE_TABLE_WRITER_H
#define GYRE_TABLE_WRITER_H

#include <algorithm>

#include "files.h"
#include "include/environment.h"

namespace gyre {

inline int64_t monotonicMicroseconds() {
    timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return int64_t{time.tv_sec} * 1'000'000 + time.tv_nsec / 1'000;
}

/// How long the thread for tables may rest between two pieces of its work. Any thread.
class TableRest {
  public:
    void writeBegins() { writing_.store(monotonicMicroseconds(), std::memory_order_relaxed); }
    void writeEnds() { writing_.store(0, std::memory_order_relaxed); }
    void setBehind(bool isBehind) { isBehind_.store(isBehind, std::memory_order_relaxed); }

    /// Rests after a piece of work of so many microseconds.
    void after(int64_t took) const {
        const int64_t since = writing_.load(std::memory_order_relaxed);
        const int64_t writing = since == 0 ? 0 : monotonicMicroseconds() - since;
        const int64_t rest = gyre_table_rest(took, isBehind_.load(std::memory_order_relaxed), writing);
        if (rest <= 0) return;
        timespec time{0, static_cast<long>(rest) * 1'000};
        nanosleep(&time, nullptr);
    }

  private:
    /// Since when a write is under way; zero when none is.
    std::atomic<int64_t> writing_{0};
    std::atomic<bool> isBehind_{false};
};

/// Whether this thread is the one that LevelDB merges tables on. Others that write one, as when a store is opened, never rest.
inline thread_local bool isTableThread = false;

/// The bytes by which the merge under way has made the store larger. Its inputs are removed when it ends. Only the thread for tables
/// changes it; any thread reads it.
class MergedBytes {
  public:
    void add(uint64_t bytes) { bytes_.fetch_add(bytes, std::memory_order_relaxed); }
    void subtract(uint64_t bytes) { bytes_.fetch_sub(std::min(bytes, count()), std::memory_order_relaxed); }
    void reset() { bytes_.store(0, std::memory_order_relaxed); }
    uint64_t count() const { return bytes_.load(std::memory_order_relaxed); }

  private:
    std::atomic<uint64_t> bytes_{0};
};

/// A table whose bytes go to the disk while it is written. Left to its end, a sync would send many MiB at once, and the syncs of
/// the log, for which clients wait, would stand behind them.
class SteadyTable final : public leveldb::WritableFile {
  public:
    SteadyTable(std::string name, int descriptor, const TableRest &rest, MergedBytes &merged, Shortage &shortage)
        : name_(std::move(name)),
          descriptor_(descriptor),
          rest_(rest),
          merged_(merged),
          shortage_(shortage),
          worked_(monotonicMicroseconds()) {}

    ~SteadyTable() override {
        if (descriptor_ >= 0) Close();
    }

    Status Append(const Slice &data) override {
        waiting_.append(data.data(), data.size());
        return Flush();
    }

    /// LevelDB asks for it after each block of 4 KiB; nobody reads a table before it was synced.
    Status Flush() override { return waiting_.size() < kWriteBytes ? Status::OK() : Write(); }

    Status Sync() override {
        Status status = Write();
        if (!status.ok()) return status;
        return fdatasync(descriptor_) == 0 ? Status::OK() : failure(name_);
    }

    Status Close() override {
        Status status = Write();
        if (close(descriptor_) != 0 && status.ok()) status = failure(name_);
        descriptor_ = -1;
        return status;
    }

  private:
    /// All that waits, and from step to step a word to the system.
    Status Write() {
        if (waiting_.empty()) return Status::OK();
        Status status = writeAll(descriptor_, name_, waiting_.data(), waiting_.size(), end_, shortage_);
        if (!status.ok()) return status;
        if (isTableThread) merged_.add(waiting_.size());
        end_ += waiting_.size();
        waiting_.clear();
        if (end_ - begun_ < kStepBytes) return status;
        // Begins to write the last step, and waits for the one before it.
        if (steady_) status = Range(begun_, end_, SYNC_FILE_RANGE_WRITE);
        if (steady_ && status.ok() && begun_ > done_) status = Range(done_, begun_, SYNC_FILE_RANGE_WAIT_BEFORE);
        done_ = begun_;
        begun_ = end_;
        if (status.ok() && isTableThread) {
            rest_.after(monotonicMicroseconds() - worked_);
            worked_ = monotonicMicroseconds();
        }
        return status;
    }

    /// An error counts, since the system tells each one once: a sync after it would find nothing amiss. Where the call does not
    /// exist or is not allowed, which its first use shows, the sync at the end does it all.
    Status Range(size_t from, size_t to, unsigned flags) {
        if (sync_file_range(descriptor_, static_cast<off_t>(from), static_cast<off_t>(to - from), flags) == 0) {
            return Status::OK();
        }
        if (errno == ENOSYS || (errno == EPERM && flags == SYNC_FILE_RANGE_WRITE && from == 0)) {
            steady_ = false;
            return Status::OK();
        }
        return failure(name_);
    }

    static constexpr size_t kWriteBytes = 64 << 10;
    static constexpr size_t kStepBytes = 256 << 10;

    const std::string name_;
    int descriptor_;
    const TableRest &rest_;
    MergedBytes &merged_;
    Shortage &shortage_;
    /// When the piece of work under way began.
    int64_t worked_;
    std::string waiting_;
    /// Where the table ends, without what waits; up to where it was begun to be written to the disk; up to where that is done.
    size_t end_ = 0;
    size_t begun_ = 0;
    size_t done_ = 0;
    bool steady_ = true;
};

}  // namespace gyre

#endif
