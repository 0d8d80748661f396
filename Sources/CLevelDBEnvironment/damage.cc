// LevelDB's checksum errors name no file. The linker therefore sends the calls of the two functions that read tables
// here (Package.swift), which note the table that the failed call has read last.

#include "table_reader.h"

#define READ_BLOCK \
    "_ZN7leveldb9ReadBlockEPNS_16RandomAccessFileERKNS_11ReadOptionsERKNS_11BlockHandleEPNS_13BlockContentsE"
#define OPEN_TABLE "_ZN7leveldb5Table4OpenERKNS_7OptionsEPNS_16RandomAccessFileEmPPS0_"

namespace gyre {

/// The layout of `leveldb::BlockHandle`, whose header is not installed.
struct BlockHandle {
    uint64_t offset;
    uint64_t size;
};

Status realReadBlock(void *file, void *options, const BlockHandle *handle, void *result) asm("__real_" READ_BLOCK);
Status readBlock(void *file, void *options, const BlockHandle *handle, void *result) asm("__wrap_" READ_BLOCK);
Status realOpenTable(void *options, void *file, uint64_t size, void *table) asm("__real_" OPEN_TABLE);
Status openTable(void *options, void *file, uint64_t size, void *table) asm("__wrap_" OPEN_TABLE);

/// The size of the table that this thread is opening, or 0.
static thread_local uint64_t openingBytes = 0;

static Status noted(Status status, const void *file) {
    if (status.IsCorruption() && TableReader::last == file) TableReader::last->noteDamage();
    return status;
}

Status readBlock(void *file, void *options, const BlockHandle *handle, void *result) {
    // A table's footer has no checksum, and LevelDB allocates whatever size it finds there.
    if (openingBytes > 0 && (handle->offset > openingBytes || handle->size > openingBytes)) {
        return noted(Status::Corruption("the footer of a table is invalid"), file);
    }
    return noted(realReadBlock(file, options, handle, result), file);
}

Status openTable(void *options, void *file, uint64_t size, void *table) {
    openingBytes = size;
    Status status = realOpenTable(options, file, size, table);
    openingBytes = 0;
    return noted(status, file);
}

}  // namespace gyre
