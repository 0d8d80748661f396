#ifndef GYRE_TABLE_READER_H
#define GYRE_TABLE_READER_H

#include "damage.h"
#include "files.h"

namespace gyre {

/// How many tables may keep their descriptor. Any thread.
class DescriptorBudget {
  public:
    explicit DescriptorBudget(int most) : left_(most) {}
    bool take() {
        if (left_.fetch_sub(1, std::memory_order_relaxed) > 0) return true;
        giveBack();
        return false;
    }
    void giveBack() { left_.fetch_add(1, std::memory_order_relaxed); }

  private:
    std::atomic<int> left_;
};

/// A table that is read and not mapped: what the disk does not give is then an error of one read, and not a signal that ends the
/// process. A fault of the disk or of the file is reported as corruption, which other replicas can heal. LevelDB's own files say
/// "not found" for a table that is gone, and LevelDB takes that for a key that is not there.
class TableReader final : public leveldb::RandomAccessFile {
  public:
    /// The reader that this thread has used last. It may have been destroyed since.
    static inline thread_local const TableReader *last = nullptr;

    static Status open(
        const std::string &name, DescriptorBudget &budget, Shortage &shortage, DamagedTables &damaged,
        leveldb::RandomAccessFile **result) {
        *result = nullptr;
        const int descriptor = openFile(name, O_RDONLY, shortage);
        if (descriptor < 0) {
            Status status = fault(name, errno, "cannot open the file");
            // After any failure, LevelDB tries the suffix that tables had before version 1.14.
            if (status.IsCorruption() && name.compare(name.size() - 4, 4, ".sst") != 0) damaged.add(name);
            return status;
        }
        const bool isKept = budget.take();
        if (!isKept) close(descriptor);
        *result = new TableReader(name, isKept ? descriptor : -1, budget, shortage, damaged);
        return Status::OK();
    }

    void noteDamage() const { damaged_.add(name_); }

    ~TableReader() override {
        if (descriptor_ < 0) return;
        close(descriptor_);
        budget_.giveBack();
    }

    Status Read(uint64_t offset, size_t count, Slice *result, char *scratch) const override {
        last = this;
        *result = Slice(scratch, 0);
        const int descriptor = descriptor_ >= 0 ? descriptor_ : openFile(name_, O_RDONLY, shortage_);
        if (descriptor < 0) return fault(name_, errno, "cannot open the file");
        Status status;
        size_t filled = 0;
        while (filled < count && status.ok()) {
            const ssize_t got = pread(descriptor, scratch + filled, count - filled, static_cast<off_t>(offset + filled));
            if (got > 0) {
                filled += static_cast<size_t>(got);
            } else if (got == 0) {
                status = Status::Corruption(name_, "the file ends before offset " + std::to_string(offset + count));
            } else if (errno != EINTR) {
                status = fault(name_, errno, "cannot read at offset " + std::to_string(offset + filled));
            }
        }
        if (descriptor != descriptor_) close(descriptor);
        if (status.ok()) *result = Slice(scratch, count);
        return status;
    }

  private:
    TableReader(std::string name, int descriptor, DescriptorBudget &budget, Shortage &shortage, DamagedTables &damaged)
        : name_(std::move(name)), descriptor_(descriptor), budget_(budget), shortage_(shortage), damaged_(damaged) {}

    /// What the process lacks says nothing about the table.
    static Status fault(const std::string &name, int error, const std::string &what) {
        const std::string text = what + ": " + strerror(error);
        switch (error) {
            case EACCES: case EPERM: case EMFILE: case ENFILE: case ENOMEM: return Status::IOError(name, text);
            default: return Status::Corruption(name, text);
        }
    }

    const std::string name_;
    /// -1 where each read opens the table anew.
    const int descriptor_;
    DescriptorBudget &budget_;
    Shortage &shortage_;
    DamagedTables &damaged_;
};

}  // namespace gyre

#endif
