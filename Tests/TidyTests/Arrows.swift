/// Who may import whom: one module a line, bottom first.
enum Arrows {
    /// Modules without a socket, file, clock, task, lock or logger.
    static let pure: Set<String> = [
        "GyreBase", "GyreCausality", "GyreRing", "GyreMembership", "GyreMerkle", "GyreMessages",
        "GyreStorage", "GyreNode", "GyreBackupCut", "GyreExecutor", "GyreRedis", "GyreHistory", "GyreSimulator",
    ]

    /// What a module may import besides the standard library.
    static let allowed: [String: Set<String>] = [
        "GyreBase": words("CXXHash NIOCore"),
        "GyreCausality": words("GyreBase NIOCore"),
        "GyreRing": words("GyreBase GyreCausality"),
        "GyreMembership": words("GyreBase GyreCausality NIOCore"),
        "GyreMerkle": words("GyreBase GyreCausality NIOCore"),
        "GyreMessages": words("GyreBase GyreCausality GyreMembership GyreRing NIOCore"),
        "GyreStorage": words("GyreBase GyreCausality NIOCore"),
        "GyreNode": words(
            "GyreBase GyreCausality GyreRing GyreMembership GyreMerkle GyreMessages GyreStorage NIOCore"
        ),
        "GyreBackupCut": words("GyreBase GyreCausality GyreMerkle GyreMessages GyreStorage NIOCore"),
        "GyreExecutor": words("GyreBase GyreCausality GyreMessages NIOCore"),
        "GyreRedis": words("GyreBase GyreCausality GyreMessages GyreExecutor NIOCore RealModule"),
        "GyreHistory": words("GyreBase BitCollections HeapModule"),
        "GyreAdmin": words("GyreBase GyreMessages NIOCore Foundation FoundationEssentials"),
        "GyreWire": words("GyreAdmin GyreBase GyreCausality GyreMembership GyreMessages NIOCore"),
        "GyreLevelDB": words(
            "CLevelDB CLevelDBEnvironment GyreBase GyreCausality GyreStorage GyreSystem NIOCore NIOConcurrencyHelpers"
        )
        .union(platform),
        "GyreServer": words(
            "GyreBase GyreCausality GyreRing GyreMembership GyreMerkle GyreMessages GyreStorage GyreNode GyreWire"
                + " GyreExecutor GyreRedis GyreLevelDB GyreMetrics GyreTracing GyreSecurity GyreSockets GyreTLS GyreAdmin CProcess CLua Tracing GyreSystem NIOCore NIOPosix NIOConcurrencyHelpers Logging CoreMetrics ServiceLifecycle"
        ).union(platform),
        "GyreClient": words(
            "GyreBase GyreCausality GyreRing GyreMembership GyreMessages GyreWire GyreExecutor GyreSockets GyreTLS NIOCore NIOPosix"
                + " NIOConcurrencyHelpers GyreAdmin HeapModule Logging ServiceLifecycle"
        ).union(platform),
        "GyreSockets": words("NIOCore").union(platform),
        "GyreSystem": words("GyreBase").union(platform),
        "GyreTLS": words("GyreSystem NIOSSL NIOTLS NIOCore").union(platform),
        "GyreSecurity": words("GyreBase GyreSystem GyreMessages Crypto CryptoExtras X509 SwiftASN1 NIOCore").union(
            platform),
        "GyreS3": words("CExpat GyreBase GyreSystem GyreTLS Crypto NIOCore NIOHTTP1 NIOPosix NIOSSL").union(platform),
        "GyreMetrics": words("CoreMetrics").union(platform),
        "GyreTracing": words("GyreBase Tracing ServiceLifecycle").union(platform),
        "GyreReports": words(
            "GyreBase GyreCausality GyreMembership GyreMessages GyreClient GyreExecutor GyreAdmin GyreSystem NIOCore FoundationEssentials"
        ),
        "GyreBackup": words(
            "GyreBase GyreCausality GyreBackupCut GyreRing GyreMembership GyreMerkle GyreMessages GyreStorage GyreClient GyreExecutor GyreReports GyreAdmin GyreS3 GyreSystem NIOCore"
        ).union(platform),
        "GyreImportExport": words(
            "CZlib GyreBase GyreCausality GyreClient GyreExecutor GyreMembership GyreRedis GyreReports GyreSystem NIOCore NIOPosix"
        )
        .union(platform),
        "GyreHTTP": words(
            "GyreBase GyreCausality GyreRing GyreMembership GyreMessages GyreServer GyreClient GyreReports GyreMetrics"
                + " COpenAPI CTime GyreExecutor GyreAdmin GyreTracing GyreTLS GyreSecurity Tracing HummingbirdCore HTTPTypes NIOHTTPTypes NIOHTTP1 NIOCore NIOPosix CoreMetrics Logging ServiceLifecycle"
        ).union(platform),
        "GyreSimulator": words(
            "GyreBase GyreCausality GyreRing GyreMembership GyreMessages GyreStorage GyreNode GyreWire"
                + " GyreBackupCut GyreMerkle GyreExecutor GyreRedis GyreHistory NIOCore BitCollections HeapModule"
        ),
        "gyre": words(
            "GyreBase GyreCausality GyreMembership GyreMessages GyreServer GyreClient GyreReports GyreMetrics GyreHTTP GyreS3"
                + " GyreTracing GyreImportExport GyreBackup GyreSecurity GyreTLS GyreAdmin GyreExecutor GyreRedis CProcess CYAML GyreSystem ArgumentParser Histogram ServiceLifecycle Logging CoreMetrics NIOCore NIOPosix"
        ).union(platform),
    ]

    /// What the operating system brings; for the modules that touch the world.
    static let platform = words(
        "CoreFoundation Foundation FoundationEssentials Glibc Musl Darwin Dispatch Synchronization")

    /// `GyreClient` and every module that it may import, directly or not. Applications compile them on their own platforms.
    static var client: Set<String> {
        var found: Set<String> = []
        var pending = ["GyreClient"]
        while let module = pending.popLast() {
            guard let imports = self.allowed[module], found.insert(module).inserted else { continue }
            pending += imports
        }
        return found
    }

    private static func words(_ text: String) -> Set<String> { Set(text.split(separator: " ").map(String.init)) }
}
