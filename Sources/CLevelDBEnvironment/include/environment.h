#ifndef GYRE_ENVIRONMENT_H
#define GYRE_ENVIRONMENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct leveldb_env_t leveldb_env_t;

/// LevelDB's own environment, except for files that it writes, and tables. Its write-ahead logs grow in steps of `step` bytes of zeros, written ahead of use;
/// with 0 they grow with every write. A new log's name is on the disk before anything is written to it, and a log that is closed is
/// synced if its last writes were not; when that fails, no later write succeeds.
///
/// A log that grows with every write makes each fdatasync write the file's new size as well, through the filesystem's journal
/// where there is one; a log that is already that long makes it write the data alone. What is flushed goes to the system with
/// pwrite, so a killed process loses nothing of it. The rest of a log that was not closed is zeros, which `LogTail` cuts off
/// before the database is opened.
///
/// Tables go to the disk while they are written, 256 KiB at a time, so that no sync of a log waits behind a whole table. The thread
/// that merges them rests after each piece, six times as long as it took and 42 ms at most, so that what clients wait for has the
/// processors and the disk meanwhile; not while a write has been under way for 20 ms, nor while the owner says that tables are behind.
///
/// Tables are read with pread and not mapped. `tables_open_max` of them keep their descriptor, and each read of another opens it anew.
/// What the disk does not give of a table, or a table that is gone, is corruption.
///
/// Each manifest is also written to a mirror.
///
/// LevelDB's own account, the file LOG, has a megabyte at most, and one more in LOG.old.
///
/// A write that finds the disk full removes the file `spare` (empty: there is none) and is tried again.
///
/// `leveldb_env_destroy` ends it, after the database is closed. NULL when the LevelDB at hand keeps its C environments in
/// another shape than 1.23 does, or when there is no memory.
leveldb_env_t *gyre_log_env_create(size_t step, int tables_open_max, const char *spare);

/// Around each write to the database; one thread writes. `env` is one that `gyre_log_env_create` gave, here and below.
void gyre_log_env_write_begins(leveldb_env_t *env);
void gyre_log_env_write_ends(leveldb_env_t *env);

/// How long the thread that merges tables rests after `took` microseconds of work, in microseconds: not at all while tables are behind,
/// nor after a write has been under way for `writing` microseconds (0 when none is), which then waits for them. Any thread.
int64_t gyre_table_rest(int64_t took, bool is_behind, int64_t writing);

/// Whether more tables wait to be merged than is good for reads and writes. Any thread.
void gyre_log_env_set_behind(leveldb_env_t *env, bool is_behind);

/// Bytes of the tables that the merge under way has written so far. It frees at least about as much when it ends. Any thread.
uint64_t gyre_log_env_merged_bytes(leveldb_env_t *env);

/// The checksum CRC-32C (RFC 3720, Appendix B.4) of what `crc` is the checksum of, followed by `count` bytes.
uint32_t gyre_crc32c(uint32_t crc, const void *bytes, size_t count);

/// Gives the disk back the room of `count` bytes of a file from `offset` on, which then read as zeros. Fails where the file system knows no
/// holes.
int gyre_punch_hole(int descriptor, uint64_t offset, uint64_t count);

bool gyre_is_on_btrfs(const char *path);

/// Hands the disk what was written to a file, and perhaps `waits` for it, which makes nothing durable. Does nothing where the system does not allow it. An
/// error counts as that of a sync, since the system tells each one once.
int gyre_write_out(int descriptor, bool waits);

/// Whether a write for which the disk has no room, and a file for which the process has no descriptor, waits until there is one instead of
/// failing, which LevelDB never forgets. Not before the database is open, and no longer when it is to be closed. Any thread.
void gyre_log_env_set_waits(leveldb_env_t *env, bool waits);

/// Keeps compactions from beginning, or lets them begin again. They must not be held when the database is closed.
void gyre_log_env_hold_compactions(leveldb_env_t *env, bool holds);

/// Copies up to `capacity` numbers of tables in which a read has found damage, and returns how many there are. Thread-safe.
size_t gyre_log_env_damaged_tables(leveldb_env_t *env, uint64_t *numbers, size_t capacity);

/// Whether the current log, or the manifest, has been deleted or truncated. A deleted manifest is written again when the
/// database is closed. Thread-safe.
bool gyre_log_env_has_lost_log(leveldb_env_t *env);
bool gyre_log_env_has_lost_manifest(leveldb_env_t *env);

/// Asks the processor for memory that is needed soon, without waiting for it.
static inline void gyre_prefetch(const void *address) { __builtin_prefetch(address); }

#ifdef __cplusplus
}
#endif

#endif
