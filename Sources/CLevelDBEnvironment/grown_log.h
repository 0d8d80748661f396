#ifndef GYRE_GROWN_LOG_H
#define GYRE_GROWN_LOG_H

#include <algorithm>

#include "damage.h"
#include "files.h"

namespace gyre {

/// A log that is longer than what was written to it, by a step of zeros, or none. Used by one thread at a time, as LevelDB promises.
class GrownLog final : public leveldb::WritableFile {
  public:
    /// `is_lost` is common to all logs of a database, and outlives them.
    GrownLog(
        std::string name, int descriptor, size_t step, std::atomic<bool> &is_lost, Shortage &shortage, FileWatch &watch)
        : name_(std::move(name)),
          descriptor_(descriptor),
          step_(step),
          is_lost_(is_lost),
          shortage_(shortage),
          watch_(watch) {
        watch_.begin(name_, descriptor_);
    }

    ~GrownLog() override {
        if (descriptor_ >= 0) Close();
    }

    /// LevelDB flushes after at most one block of its log, 32 KiB.
    Status Append(const Slice &data) override {
        waiting_.append(data.data(), data.size());
        return Status::OK();
    }

    /// Nothing is written after an earlier log was lost. It could reach the disk without the unsynced writes that it relies on.
    Status Flush() override {
        if (is_lost_) return Status::IOError(name_, "the previous log file could not be written to disk");
        if (waiting_.empty()) return Status::OK();
        Status status = Grow(end_ + waiting_.size());
        if (status.ok()) status = writeAll(descriptor_, name_, waiting_.data(), waiting_.size(), end_, shortage_);
        if (!status.ok()) return status;
        end_ += waiting_.size();
        watch_.noteLength(std::max(end_, length_));
        waiting_.clear();
        is_synced_ = false;
        return status;
    }

    /// What was written to the logs before this one is on the disk too, or this fails.
    Status Sync() override {
        Status status = Flush();
        if (!status.ok()) return status;
        if (fdatasync(descriptor_) != 0) return failure(name_);
        is_synced_ = true;
        return status;
    }

    /// LevelDB closes a log for the next one without a sync and without a look at what became of it; a write that asks to be synced
    /// goes to the next log alone, and those before it would be anywhere.
    Status Close() override {
        Status status = Flush();
        watch_.end(descriptor_);
        if (status.ok() && !is_synced_ && fdatasync(descriptor_) != 0) status = failure(name_);
        if (!status.ok()) is_lost_ = true;
        // A log that was closed ends where its last record does; that this is late after a power cut harms nobody.
        if (ftruncate(descriptor_, static_cast<off_t>(end_)) != 0 && status.ok()) status = failure(name_);
        if (close(descriptor_) != 0 && status.ok()) status = failure(name_);
        descriptor_ = -1;
        return status;
    }

  private:
    /// Zeros up to at least `length`, as data and not as a hole, which a sync would have to fill.
    Status Grow(size_t length) {
        // In small pieces: Linux caches a file in pieces as large as they were written, and each write and sync walks through all of one.
        static const char zeros[32 << 10] = {};
        while (step_ > 0 && (length_ < length || length_ % step_ != 0)) {
            const size_t count = std::min(sizeof zeros, step_ - length_ % step_);
            Status status = writeAll(descriptor_, name_, zeros, count, length_, shortage_);
            if (!status.ok()) return status;
            length_ += count;
        }
        return Status::OK();
    }

    const std::string name_;
    int descriptor_;
    const size_t step_;
    std::string waiting_;
    /// Where the log ends.
    size_t end_ = 0;
    /// Where the file does.
    size_t length_ = 0;
    bool is_synced_ = true;
    std::atomic<bool> &is_lost_;
    Shortage &shortage_;
    FileWatch &watch_;
};

}  // namespace gyre

#endif
