#ifndef GYRE_PLAIN_FILE_H
#define GYRE_PLAIN_FILE_H

#include "damage.h"
#include "files.h"

namespace gyre {

/// The manifest, and what else is small. Used by one thread at a time.
class PlainFile final : public leveldb::WritableFile {
  public:
    /// `watch` is null except for the manifest, whose descriptor must also be open for reading.
    PlainFile(std::string name, int descriptor, Shortage &shortage, FileWatch *watch)
        : name_(std::move(name)), descriptor_(descriptor), shortage_(shortage), watch_(watch) {
        if (watch_ != nullptr) watch_->begin(name_, descriptor_);
    }

    ~PlainFile() override {
        if (descriptor_ >= 0) Close();
    }

    Status Append(const Slice &data) override {
        waiting_.append(data.data(), data.size());
        return Status::OK();
    }

    Status Flush() override {
        Status status = writeAll(descriptor_, name_, waiting_.data(), waiting_.size(), end_, shortage_);
        if (!status.ok()) return status;
        end_ += waiting_.size();
        if (watch_ != nullptr) watch_->noteLength(end_);
        waiting_.clear();
        return status;
    }

    Status Sync() override {
        // The tables that a manifest names must be there before it names them.
        Status status = syncDirectoryOf(name_, shortage_);
        if (status.ok()) status = Flush();
        if (status.ok() && fdatasync(descriptor_) != 0) status = failure(name_);
        return status;
    }

    Status Close() override {
        Status status = Flush();
        if (watch_ != nullptr) {
            watch_->end(descriptor_);
            if (status.ok() && FileWatch::isMissing(name_)) status = Restore();
        }
        if (close(descriptor_) != 0 && status.ok()) status = failure(name_);
        descriptor_ = -1;
        return status;
    }

  private:
    /// Writes the file again after it was deleted while open. A copy that a crash cuts short is detected at the next start.
    Status Restore() {
        const int copy = openFile(name_, O_WRONLY | O_CREAT | O_EXCL, shortage_);
        if (copy < 0) return failure(name_);
        Status status;
        char bytes[32 << 10];
        for (size_t offset = 0; offset < end_ && status.ok();) {
            const ssize_t count = pread(descriptor_, bytes, sizeof bytes, static_cast<off_t>(offset));
            if (count <= 0) break;
            status = writeAll(copy, name_, bytes, static_cast<size_t>(count), offset, shortage_);
            offset += static_cast<size_t>(count);
        }
        if (status.ok() && fdatasync(copy) != 0) status = failure(name_);
        close(copy);
        return status.ok() ? syncDirectoryOf(name_, shortage_) : status;
    }

    const std::string name_;
    int descriptor_;
    Shortage &shortage_;
    FileWatch *const watch_;
    std::string waiting_;
    size_t end_ = 0;
};

}  // namespace gyre

#endif
