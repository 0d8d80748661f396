#ifndef GYRE_INFO_LOG_H
#define GYRE_INFO_LOG_H

#include <stdarg.h>
#include <stdio.h>

#include <algorithm>
#include <mutex>

#include "files.h"

namespace gyre {

/// LevelDB's own account of what it does, the file `LOG`. At a megabyte it becomes `LOG.old`, in the place of the one before it. What
/// cannot be written is left out: nothing depends on it. Any thread.
class InfoLog final : public leveldb::Logger {
  public:
    InfoLog(std::string name, int descriptor) : name_(std::move(name)), descriptor_(descriptor) {}
    ~InfoLog() override { close(descriptor_); }

    void Logv(const char *format, va_list arguments) override {
        char line[1024];
        timespec now;
        clock_gettime(CLOCK_REALTIME, &now);
        tm parts;
        gmtime_r(&now.tv_sec, &parts);
        size_t length = strftime(line, sizeof line, "%Y/%m/%d-%H:%M:%S ", &parts);
        const int wanted = vsnprintf(line + length, sizeof line - length, format, arguments);
        if (wanted < 0) return;
        length = std::min(length + static_cast<size_t>(wanted), sizeof line - 1);
        if (line[length - 1] != '\n') line[length++] = '\n';
        const std::lock_guard<std::mutex> lock(mutex_);
        if (bytes_ + length > kBytesMax) beginAnew();
        const ssize_t written = write(descriptor_, line, length);
        if (written > 0) bytes_ += static_cast<size_t>(written);
    }

  private:
    void beginAnew() {
        rename(name_.c_str(), (name_ + ".old").c_str());
        const int next = open(name_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
        // Without a new file the old one goes on from its beginning: it must not grow.
        if (next < 0 && (ftruncate(descriptor_, 0) != 0 || lseek(descriptor_, 0, SEEK_SET) < 0)) return;
        if (next >= 0) {
            close(descriptor_);
            descriptor_ = next;
        }
        bytes_ = 0;
    }

    static constexpr size_t kBytesMax = 1 << 20;

    const std::string name_;
    std::mutex mutex_;
    int descriptor_;
    size_t bytes_ = 0;
};

}  // namespace gyre

#endif
