#ifndef GYRE_DAMAGE_H
#define GYRE_DAMAGE_H

#include <stdlib.h>

#include <mutex>
#include <set>

#include "files.h"

namespace gyre {

/// The numbers of the tables in which a read has found damage. Thread-safe.
class DamagedTables {
  public:
    void add(const std::string &name) {
        const uint64_t number = strtoull(name.c_str() + name.rfind('/') + 1, nullptr, 10);
        const std::lock_guard<std::mutex> lock(mutex_);
        numbers_.insert(number);
    }

    /// Copies up to `capacity` numbers, and returns how many there are.
    size_t copy(uint64_t *numbers, size_t capacity) const {
        const std::lock_guard<std::mutex> lock(mutex_);
        size_t index = 0;
        for (const uint64_t number : numbers_) {
            if (index == capacity) break;
            numbers[index++] = number;
        }
        return numbers_.size();
    }

  private:
    mutable std::mutex mutex_;
    std::set<uint64_t> numbers_;
};

/// Tells whether the file that LevelDB appends to is still in its directory, with all its bytes. Thread-safe.
class FileWatch {
  public:
    /// Watches this file instead of the previous one.
    void begin(const std::string &name, int descriptor) {
        const std::lock_guard<std::mutex> lock(mutex_);
        name_ = name;
        descriptor_ = descriptor;
        length_ = 0;
    }

    void end(int descriptor) {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (descriptor_ == descriptor) descriptor_ = -1;
    }

    /// Records that the watched file has at least this many bytes.
    void noteLength(size_t length) { length_.store(length, std::memory_order_release); }

    bool isLost() const {
        const std::lock_guard<std::mutex> lock(mutex_);
        if (descriptor_ < 0) return false;
        const size_t length = length_.load(std::memory_order_acquire);
        struct stat status;
        if (fstat(descriptor_, &status) != 0) return false;
        return static_cast<size_t>(status.st_size) < length || isMissing(name_);
    }

    static bool isMissing(const std::string &name) { return access(name.c_str(), F_OK) != 0 && errno == ENOENT; }

  private:
    mutable std::mutex mutex_;
    std::string name_;
    int descriptor_ = -1;
    std::atomic<size_t> length_{0};
};

}  // namespace gyre

#endif
