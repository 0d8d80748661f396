#ifndef GYRE_MIRRORED_FILE_H
#define GYRE_MIRRORED_FILE_H

#include <memory>

#include "files.h"

namespace gyre {

/// Writes the same bytes to two files. Used by one thread at a time.
class MirroredFile final : public leveldb::WritableFile {
public:
    /// Takes ownership of both files.
    MirroredFile(leveldb::WritableFile *original, leveldb::WritableFile *mirror) : original_(original), mirror_(mirror) {}

    Status Append(const Slice &data) override {
        const Status status = original_->Append(data);
        return status.ok() ? mirror_->Append(data) : status;
    }

    Status Flush() override { return Both(&leveldb::WritableFile::Flush); }
    Status Sync() override { return Both(&leveldb::WritableFile::Sync); }
    Status Close() override { return Both(&leveldb::WritableFile::Close); }

private:
    Status Both(Status (leveldb::WritableFile::*call)()) {
        const Status status = (*original_.*call)();
        return status.ok() ? (*mirror_.*call)() : status;
    }

    const std::unique_ptr<leveldb::WritableFile> original_;
    const std::unique_ptr<leveldb::WritableFile> mirror_;
};

}  // namespace gyre

#endif
