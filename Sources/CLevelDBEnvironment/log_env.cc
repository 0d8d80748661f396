#include "include/environment.h"

#include <leveldb/c.h>
#include <leveldb/db.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include <memory>
#include <new>
#include <utility>

#include "grown_log.h"
#include "info_log.h"
#include "mirrored_file.h"
#include "plain_file.h"
#include "table_reader.h"
#include "table_writer.h"

// The linker's wrappers (Package.swift) and the readers of LevelDB's files depend on its internals.
static_assert(leveldb::kMajorVersion == 1 && leveldb::kMinorVersion == 23, "Gyre has been tested only with LevelDB 1.23");

// What `db/c.cc` of LevelDB 1.23 keeps behind its opaque pointer. `gyre_log_env_create` checks that it still does.
struct leveldb_env_t {
    leveldb::Env *rep;
    bool is_default;
};

namespace gyre {

class ServingEnv final : public leveldb::EnvWrapper {
  public:
    ServingEnv(leveldb::Env *base, size_t step, int tablesOpenMax, const char *spare)
        : EnvWrapper(base), step_(step), tablesOpen_(tablesOpenMax), shortage_(spare) {}

    Status NewRandomAccessFile(const std::string &name, leveldb::RandomAccessFile **result) override {
        return TableReader::open(name, tablesOpen_, shortage_, damaged_, result);
    }

    Status NewWritableFile(const std::string &name, leveldb::WritableFile **result) override {
        *result = nullptr;
        const std::string mirror = MirrorOf(name);
        const bool isManifest = !mirror.empty();
        const int descriptor = openFile(name, (isManifest ? O_RDWR : O_WRONLY) | O_CREAT | O_TRUNC, shortage_);
        if (descriptor < 0) return failure(name);
        if (Ends(name, ".log")) {
            // LevelDB syncs the directory for its manifest alone; until then a power cut could take the whole log.
            Status status = syncDirectoryOf(name, shortage_);
            if (!status.ok()) {
                close(descriptor);
                return status;
            }
            *result = new GrownLog(name, descriptor, step_, is_lost_, shortage_, log_);
        } else if (Ends(name, ".ldb")) {
            *result = new SteadyTable(name, descriptor, rest_, *merged_, shortage_);
        } else if (isManifest) {
            auto manifest = std::make_unique<PlainFile>(name, descriptor, shortage_, &manifest_);
            leveldb::WritableFile *copy;
            const Status status = NewWritableFile(mirror, &copy);
            if (!status.ok()) return status;
            *result = new MirroredFile(manifest.release(), copy);
        } else {
            *result = new PlainFile(name, descriptor, shortage_, nullptr);
        }
        return Status::OK();
    }

    Status NewLogger(const std::string &name, leveldb::Logger **result) override {
        const int descriptor = openFile(name, O_WRONLY | O_CREAT | O_TRUNC, shortage_);
        *result = descriptor < 0 ? nullptr : new InfoLog(name, descriptor);
        return descriptor < 0 ? failure(name) : Status::OK();
    }

    Status RemoveFile(const std::string &name) override {
        uint64_t bytes = 0;
        if (isTableThread && GetFileSize(name, &bytes).ok()) merged_->subtract(bytes);
        // The next start removes a mirror that remains.
        if (const std::string mirror = MirrorOf(name); !mirror.empty()) unlink(mirror.c_str());
        return target()->RemoveFile(name);
    }

    /// While compactions are held, the one that LevelDB schedules does not begin.
    void holdCompactions(bool holds) {
        std::unique_lock<std::mutex> lock(holdMutex_);
        holds_ = holds;
        Work *work = holds ? nullptr : std::exchange(held_, nullptr);
        lock.unlock();
        if (work != nullptr) EnvWrapper::Schedule(&ServingEnv::Run, work);
    }

    const DamagedTables &damaged() const { return damaged_; }
    const FileWatch &log() const { return log_; }
    const FileWatch &manifest() const { return manifest_; }

    Shortage &shortage() { return shortage_; }

    TableRest &rest() { return rest_; }

    uint64_t mergedBytes() const { return merged_->count(); }

    /// LevelDB's thread for tables gives way to the threads that serve: while it and they want the processors, clients would wait
    /// several slices of time for each step of their requests. It keeps a share, as writers wait for tables in the end.
    void Schedule(void (*function)(void *), void *argument) override {
        auto *work = new (std::nothrow) Work{function, argument, merged_};
        if (work == nullptr) return EnvWrapper::Schedule(function, argument);
        const std::lock_guard<std::mutex> lock(holdMutex_);
        if (holds_) {
            held_ = work;
        } else {
            EnvWrapper::Schedule(&ServingEnv::Run, work);
        }
    }

  private:
    struct Work {
        void (*function)(void *);
        void *argument;
        std::shared_ptr<MergedBytes> merged;
    };

    static void Run(void *argument) {
        // A thread inherits the name of the one that starts it, which is the writer's.
        static thread_local const bool isNamed [[maybe_unused]] =
            prctl(PR_SET_NAME, "gyre-tables") == 0 && setpriority(PRIO_PROCESS, static_cast<id_t>(gettid()), kNice) == 0;
        isTableThread = true;
        std::unique_ptr<Work> work(static_cast<Work *>(argument));
        work->function(work->argument);
        work->merged->reset();
    }

    static constexpr int kNice = 5;

    /// The path of a manifest's mirror (ManifestFiles.swift). It is empty for any other file.
    static std::string MirrorOf(const std::string &name) {
        const std::string prefix = "MANIFEST-";
        const size_t start = name.rfind('/') + 1;
        if (name.compare(start, prefix.size(), prefix) != 0) return "";
        return std::string(name).replace(start, prefix.size(), "MIRROR-");
    }

    static bool Ends(const std::string &name, const char *suffix) {
        const size_t count = strlen(suffix);
        return name.size() >= count && name.compare(name.size() - count, count, suffix) == 0;
    }

    const size_t step_;
    DescriptorBudget tablesOpen_;
    Shortage shortage_;
    std::atomic<bool> is_lost_{false};
    TableRest rest_;
    /// Shared with the work, since the database may be closed as soon as its last merge has returned.
    const std::shared_ptr<MergedBytes> merged_ = std::make_shared<MergedBytes>();
    DamagedTables damaged_;
    FileWatch log_;
    FileWatch manifest_;
    std::mutex holdMutex_;
    bool holds_ = false;
    /// LevelDB schedules only one compaction at a time.
    Work *held_ = nullptr;
};

static ServingEnv &serving(leveldb_env_t *env) { return *static_cast<ServingEnv *>(env->rep); }

}  // namespace gyre

using gyre::serving;

int64_t gyre_table_rest(int64_t took, bool is_behind, int64_t writing) {
    // Six times as long: after much was written nobody waits for merges, and three replicas do the same ones at about the same time.
    constexpr int64_t kFactor = 6;
    constexpr int64_t kMost = 42'000;
    constexpr int64_t kWriteWaits = 20'000;
    if (is_behind || writing > kWriteWaits) return 0;
    return std::clamp<int64_t>(took, 0, kMost / kFactor) * kFactor;
}

leveldb_env_t *gyre_log_env_create(size_t step, int tables_open_max, const char *spare) {
    std::unique_ptr<leveldb_env_t, void (*)(leveldb_env_t *)> known(
        leveldb_create_default_env(), leveldb_env_destroy);
    if (known == nullptr) return nullptr;
    if (known->rep != leveldb::Env::Default() || !known->is_default) return nullptr;
    auto *env = new (std::nothrow) leveldb_env_t;
    if (env == nullptr) return nullptr;
    env->rep = new (std::nothrow) gyre::ServingEnv(known->rep, step, tables_open_max, spare);
    env->is_default = false;
    if (env->rep == nullptr) {
        delete env;
        return nullptr;
    }
    return env;
}

void gyre_log_env_write_begins(leveldb_env_t *env) { serving(env).rest().writeBegins(); }

void gyre_log_env_write_ends(leveldb_env_t *env) { serving(env).rest().writeEnds(); }

void gyre_log_env_set_behind(leveldb_env_t *env, bool is_behind) { serving(env).rest().setBehind(is_behind); }

uint64_t gyre_log_env_merged_bytes(leveldb_env_t *env) { return serving(env).mergedBytes(); }

void gyre_log_env_set_waits(leveldb_env_t *env, bool waits) { serving(env).shortage().setWaits(waits); }

void gyre_log_env_hold_compactions(leveldb_env_t *env, bool holds) { serving(env).holdCompactions(holds); }

size_t gyre_log_env_damaged_tables(leveldb_env_t *env, uint64_t *numbers, size_t capacity) {
    return serving(env).damaged().copy(numbers, capacity);
}

bool gyre_log_env_has_lost_log(leveldb_env_t *env) { return serving(env).log().isLost(); }

bool gyre_log_env_has_lost_manifest(leveldb_env_t *env) { return serving(env).manifest().isLost(); }
