// swift-tools-version: 6.2
import PackageDescription

// One arrow in `docs/ARCHITECTURE.md` is one entry in `dependencies` below; `TidyTests` compares the imports
// of every file with the same picture.

/// Set by `Tests/long/fuzz`: instruments every module and adds the fuzz target, which no other build needs.
let isFuzzing = Context.environment["GYRE_FUZZ"] == "1"

let settings: [SwiftSetting] =
    [
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("MemberImportVisibility"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .treatAllWarnings(as: .error),
    ] + (isFuzzing ? [.unsafeFlags(["-sanitize=fuzzer"])] : [])

/// Shortens the edit loop. Every program that contains the storage engine inherits this setting, including the tests.
let fastLinker = LinkerSetting.unsafeFlags(["-use-ld=lld"], .when(configuration: .debug))

let nioCore = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let nioLocks = Target.Dependency.product(name: "NIOConcurrencyHelpers", package: "swift-nio")
let nioHTTP1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let bitSet = Target.Dependency.product(name: "BitCollections", package: "swift-collections")
// The client's initializer takes a `Logger`. swift-log has no dependencies of its own, so it is not worth a trait.
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let coreMetrics = product("CoreMetrics", of: "swift-metrics", for: "Server")
let lifecycle = product("ServiceLifecycle", of: "swift-service-lifecycle", for: "Server")
let clientLifecycle = product("ServiceLifecycle", of: "swift-service-lifecycle", for: "ServiceLifecycle")
let arguments = product("ArgumentParser", of: "swift-argument-parser", for: "Server")
let httpTypes = product("HTTPTypes", of: "swift-http-types", for: "Server")
let httpServer = product("HummingbirdCore", of: "hummingbird", for: "Server")
let httpParts = product("NIOHTTPTypes", of: "swift-nio-extras", for: "Server")
let tracing = product("Tracing", of: "swift-distributed-tracing", for: "Server")
let histogram = product("Histogram", of: "hdrhistogram-swift", for: "Server")
let nioSSL = product("NIOSSL", of: "swift-nio-ssl", for: "TLS")
let nioTLS = Target.Dependency.product(name: "NIOTLS", package: "swift-nio")
let crypto = product("Crypto", of: "swift-crypto", for: "Server")
let cryptoExtras = product("CryptoExtras", of: "swift-crypto", for: "Server")
let certificates = product("X509", of: "swift-certificates", for: "Server")
let realModule = product("RealModule", of: "swift-numerics", for: "Server")
let asn1 = product("SwiftASN1", of: "swift-asn1", for: "Server")

/// A product that is needed with a trait only. A package whose every use has such a condition is not even fetched without the trait,
/// so whatever `GyreClient` does without belongs here.
func product(_ name: String, of package: String, for trait: String) -> Target.Dependency {
    .product(name: name, package: package, condition: .when(traits: [trait]))
}

/// A module; `needs` are the arrows that leave it.
func module(_ name: String, _ needs: [Target.Dependency], resources: [Resource] = [], archives: [String] = []) -> Target
{
    .target(
        name: name, dependencies: needs, resources: resources, swiftSettings: settings,
        linkerSettings: archives.map { .linkedLibrary(":\($0)") })
}

/// A module on the path of every request. In a release build of the server, other modules can inline and specialize its
/// functions. Swift does that only for `public` declarations, so these modules do not use `package`.
func hotModule(_ name: String, _ needs: [Target.Dependency]) -> Target {
    // Without type layouts, values are copied by specialized code instead of by the runtime.
    let flags = ["-cross-module-optimization", "-Xfrontend", "-disable-type-layout"]
    let optimization = SwiftSetting.unsafeFlags(flags, .when(configuration: .release, traits: ["Server"]))
    return .target(name: name, dependencies: needs, swiftSettings: settings + [optimization])
}

/// A library that tests and tools share.
func support(_ name: String, _ needs: [Target.Dependency]) -> Target {
    .target(name: name, dependencies: needs, path: "Tests/Support/\(name)", swiftSettings: settings)
}

/// The tests of one module.
func tests(_ name: String, _ needs: [Target.Dependency], data: [String] = []) -> Target {
    .testTarget(name: name, dependencies: needs + ["SerialTests"], exclude: data, swiftSettings: settings)
}

/// The functions of LevelDB whose calls go to CLevelDBEnvironment: `Version::UpdateStats`, `ReadBlock`, `Table::Open` and
/// `InternalKeyComparator::Compare`.
let wrappedLevelDBFunctions = [
    "_ZN7leveldb7Version11UpdateStatsERKNS0_8GetStatsE",
    "_ZN7leveldb9ReadBlockEPNS_16RandomAccessFileERKNS_11ReadOptionsERKNS_11BlockHandleEPNS_13BlockContentsE",
    "_ZN7leveldb5Table4OpenERKNS_7OptionsEPNS_16RandomAccessFileEmPPS0_",
    "_ZNK7leveldb21InternalKeyComparator7CompareERKNS_5SliceES3_",
]

let package = Package(
    name: "gyre",
    // For GyreClient, which uses `Int128` and `Mutex`. Only Linux is tested.
    platforms: [.macOS(.v15), .iOS(.v18)],
    products: [
        .executable(name: "gyre", targets: ["gyre"]),
        .library(name: "GyreClient", targets: ["GyreClient"]),
    ],
    traits: [
        .default(enabledTraits: ["Server"]),
        .trait(
            name: "Server", description: "The program gyre. A package that only uses GyreClient can do without.",
            enabledTraits: ["TLS"]),
        .trait(name: "TLS", description: "GyreClient speaks TLS."),
        .trait(name: "ServiceLifecycle", description: "GyreClient is a Service of swift-service-lifecycle."),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-numerics", from: "1.1.1"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.3"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-http-types", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-nio-extras", from: "1.35.2"),
        .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1", traits: []),
        .package(url: "https://github.com/HdrHistogram/hdrhistogram-swift", from: "0.2.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.2"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.1"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.4"),
    ],
    targets: [
        .target(name: "COpenAPI", exclude: ["openapi.json"], publicHeadersPath: "include"),
        .target(name: "CProcess", publicHeadersPath: "include"),
        .target(name: "CXXHash", publicHeadersPath: "include"),
        .systemLibrary(name: "CLevelDB", providers: [.apt(["libleveldb-dev", "libsnappy-dev"])]),
        // Lua as Redis has it, and two of its libraries.
        .target(
            name: "CLua", publicHeadersPath: "include",
            linkerSettings: [":liblua5.1-cjson.a", ":liblua5.1-bitop.a", ":liblua5.1.a", "m"].map { .linkedLibrary($0) }
                + [.unsafeFlags(["-Xlinker", "--wrap=luaS_newlstr", "-Xlinker", "--wrap=luaH_set"])]
        ),
        .systemLibrary(name: "CExpat", providers: [.apt(["libexpat1-dev"])]),
        .systemLibrary(name: "CTime"),
        .systemLibrary(name: "CYAML", providers: [.apt(["libyaml-dev"])]),
        .systemLibrary(name: "CZlib", providers: [.apt(["zlib1g-dev"])]),
        // Archives and not the shared libraries, as libyaml below: a bare Debian runs the program as it is.
        .target(
            name: "CLevelDBEnvironment", publicHeadersPath: "include",
            linkerSettings: [":libleveldb.a", ":libsnappy.a", "stdc++"].map { .linkedLibrary($0) }
                + [.unsafeFlags(wrappedLevelDBFunctions.flatMap { ["-Xlinker", "--wrap=" + $0] }), fastLinker]),

        hotModule("GyreBase", ["CXXHash", nioCore]),
        hotModule("GyreCausality", ["GyreBase", nioCore]),
        hotModule("GyreRing", ["GyreBase"]),
        hotModule("GyreMembership", ["GyreBase"]),
        hotModule("GyreMerkle", ["GyreBase", nioCore]),
        hotModule("GyreMessages", ["GyreBase", "GyreCausality", "GyreMembership", "GyreRing", nioCore]),
        hotModule("GyreStorage", ["GyreBase", "GyreCausality", nioCore]),
        hotModule(
            "GyreNode",
            [
                "GyreBase", "GyreCausality", "GyreRing", "GyreMembership", "GyreMerkle", "GyreMessages", "GyreStorage",
                nioCore,
            ]
        ),
        module("GyreBackupCut", ["GyreBase", "GyreCausality", "GyreMerkle", "GyreMessages", "GyreStorage", nioCore]),
        hotModule("GyreExecutor", ["GyreBase", "GyreCausality", "GyreMessages", nioCore]),
        hotModule("GyreRedis", ["GyreBase", "GyreCausality", "GyreExecutor", "GyreMessages", nioCore, realModule]),
        module("GyreAdmin", ["GyreBase", "GyreMessages", nioCore]),
        hotModule("GyreWire", ["GyreAdmin", "GyreBase", "GyreCausality", "GyreMembership", "GyreMessages", nioCore]),
        hotModule(
            "GyreLevelDB",
            [
                "CLevelDB", "CLevelDBEnvironment", "GyreBase", "GyreCausality", "GyreStorage", "GyreSystem", nioCore,
                nioLocks,
            ]),
        hotModule(
            "GyreServer",
            [
                "GyreBase", "GyreCausality", "GyreRing", "GyreMembership", "GyreMessages", "GyreStorage",
                "GyreNode", "GyreWire", "GyreLevelDB", "GyreMetrics", "GyreTracing", "GyreSecurity", "GyreTLS",
                "GyreSockets", "GyreExecutor", "GyreRedis", "GyreAdmin", "CProcess", "CLua", "GyreSystem",
                nioCore, nioPosix,
                nioLocks,
                logging,
                coreMetrics, lifecycle, tracing,
            ]
        ),
        module(
            "GyreClient",
            [
                "GyreBase", "GyreCausality", "GyreRing", "GyreMembership", "GyreMessages", "GyreWire", "GyreSockets",
                "GyreExecutor", "GyreAdmin", nioCore, nioPosix, nioLocks, heap, logging, clientLifecycle,
                .target(name: "GyreTLS", condition: .when(traits: ["TLS"])),
            ]
        ),
        module("GyreSockets", [nioCore]),
        hotModule("GyreSystem", ["GyreBase"]),
        module("GyreTLS", ["GyreSystem", nioSSL, nioTLS, nioCore]),
        module(
            "GyreSecurity",
            ["GyreBase", "GyreSystem", "GyreMessages", crypto, cryptoExtras, certificates, asn1, nioCore]),
        module("GyreS3", ["CExpat", "GyreBase", "GyreSystem", "GyreTLS", crypto, nioCore, nioHTTP1, nioPosix, nioSSL]),
        module("GyreMetrics", [coreMetrics]),
        module("GyreTracing", ["GyreBase", lifecycle, tracing]),
        module(
            "GyreReports",
            [
                "GyreBase", "GyreCausality", "GyreMembership", "GyreMessages", "GyreClient", "GyreAdmin",
                "GyreExecutor", "GyreSystem", nioCore,
            ]
        ),
        module(
            "GyreBackup",
            [
                "GyreBase", "GyreCausality", "GyreBackupCut", "GyreMembership", "GyreMerkle", "GyreMessages",
                "GyreRing",
                "GyreStorage",
                "GyreClient", "GyreExecutor", "GyreReports", "GyreAdmin", "GyreS3", "GyreSystem", nioCore,
            ]
        ),
        module(
            "GyreImportExport",
            [
                "CZlib", "GyreBase", "GyreCausality", "GyreClient", "GyreExecutor", "GyreMembership", "GyreRedis",
                "GyreReports", "GyreSystem", nioCore, nioPosix,
            ], archives: ["libz.a"]),
        module(
            "GyreHTTP",
            [
                "GyreBase", "GyreCausality", "GyreMembership", "GyreMessages", "GyreServer", "GyreClient",
                "GyreExecutor", "GyreReports", "GyreAdmin", "COpenAPI", "CTime",
                "GyreMetrics", "GyreTracing", "GyreRing", "GyreTLS", "GyreSecurity", httpServer, httpTypes, httpParts,
                coreMetrics, nioHTTP1,
                nioCore, nioPosix, logging, lifecycle, tracing,
            ],
            resources: ["page.html", "page.css", "page.js", "keys.js", "panels.js"].map {
                .embedInCode("StatusPage/\($0)")
            }
        ),
        .executableTarget(
            name: "gyre",
            dependencies: [
                "GyreBase", "GyreCausality", "GyreMembership", "GyreMessages", "GyreServer", "GyreClient",
                "GyreReports", "GyreMetrics", "GyreTracing", "GyreHTTP", "GyreBackup", "GyreSecurity",
                "GyreTLS", "GyreAdmin", "GyreExecutor", "GyreRedis", "GyreS3",
                "CProcess", "CYAML", "GyreSystem", "GyreImportExport", arguments,
                histogram, lifecycle,
                logging,
                coreMetrics, nioCore,
                nioPosix,
            ],
            swiftSettings: settings,
            // The archives and not the shared libraries, which a machine may lack. libyaml reads the settings instead of
            // Yams, which imports all of Foundation: the stripped binary would more than double. Release builds also
            // pass `--static-swift-stdlib`, so that one file runs without Swift's libraries, and faster than with them.
            linkerSettings: [
                .linkedLibrary(":libyaml.a"),
                .unsafeFlags(["-Xlinker", "-zrelro", "-Xlinker", "-znow"]),
            ]
        ),

        // A target and not a nested package: `package` access ends at a package's border, and what is measured is not public.
        .executableTarget(
            name: "gyre-micro",
            dependencies: [
                "GyreBase", "GyreCausality", "GyreRing", "GyreMerkle", "GyreMessages", "GyreStorage", "GyreWire",
                "GyreLevelDB", nioCore,
            ],
            path: "Benchmarks/Micro",
            swiftSettings: settings
        ),

        // The simulator, with its injected bugs, and the linearizability checker. Never installed.
        support("GyreHistory", ["GyreBase", bitSet, heap]),
        support(
            "GyreSimulator",
            [
                "GyreBase", "GyreCausality", "GyreBackupCut", "GyreMerkle", "GyreRing", "GyreMembership",
                "GyreMessages",
                "GyreStorage", "GyreNode", "GyreWire", "GyreExecutor", "GyreRedis", "GyreHistory", nioCore, bitSet,
                heap,
            ]
        ),
        .executableTarget(
            name: "gyre-simulate",
            dependencies: ["GyreBase", "GyreReports", "GyreSimulator", "GyreSystem", arguments],
            path: "Tests/Tools/Simulate", swiftSettings: settings),

        tests("GyreBaseTests", ["GyreBase", nioCore]),
        tests("GyreCausalityTests", ["GyreBase", "GyreCausality", "TestSize", nioCore]),
        tests("GyreRingTests", ["GyreBase", "GyreRing", "TestSize"]),
        tests(
            "GyreMembershipTests",
            ["GyreBase", "GyreRing", "GyreMembership", "GyreMessages", "GyreWire", "SwimWorld", "TestSize", nioCore]
        ),
        // Memberships alone on a virtual network, for the tests above and for runs that are too long for them. Never installed.
        support("SwimWorld", ["GyreBase", "GyreMembership"]),
        .executableTarget(
            name: "gyre-swim", dependencies: ["GyreBase", "GyreRing", "GyreMembership", "SwimWorld"],
            path: "Tests/Tools/Swim", swiftSettings: settings),
        tests("GyreHistoryTests", ["GyreBase", "GyreHistory", "TestSize"]),
        tests("GyreMerkleTests", ["GyreBase", "GyreMerkle", nioCore]),
        tests(
            "GyreNodeTests",
            [
                "GyreBase", "GyreCausality", "GyreRing", "GyreMembership", "GyreMessages", "GyreStorage",
                "GyreMerkle", "GyreNode", "TestSize", nioCore,
            ]
        ),
        tests(
            "GyreWireTests",
            [
                "GyreBase", "GyreCausality", "GyreMembership", "GyreMessages", "GyreRing", "GyreWire", "WireChecks",
                "GyreAdmin",
                nioCore,
            ]
        ),
        // What must hold for any bytes, for the tests above and for the fuzzer. Never installed.
        support(
            "WireChecks",
            [
                "GyreBase", "GyreCausality", "GyreMembership", "GyreMessages", "GyreWire", "GyreRedis", nioCore,
            ]),
        tests(
            "StorageConformanceTests",
            [
                "CLevelDB", "CLevelDBEnvironment", "GyreBase", "GyreCausality", "GyreStorage", "GyreLevelDB",
                "StorageTorture",
                "GyreSystem", "TestSize", nioCore, nioLocks,
            ]
        ),
        // Killed by the tests above in mid-write; also measures the store. Never installed.
        .executableTarget(
            name: "StorageTorture",
            dependencies: ["GyreBase", "GyreCausality", "GyreStorage", "GyreLevelDB", nioCore],
            path: "Tests/Tools/StorageTorture",
            swiftSettings: settings
        ),
        // Makes `swift test` run one test at a time.
        .target(name: "SerialTests", path: "Tests/Support/SerialTests", publicHeadersPath: "."),
        // A plain socket for the tests of the listeners. Never installed.
        support("TestSocket", []),
        // The Redis client of all Swift tests.
        support("TestRedis", ["GyreRedis", "TestSocket", nioCore]),
        // Starts `gyre` processes and keeps their logs.
        support("TestProcess", []),
        // Chooses between short and long versions of a test.
        support("TestSize", []),
        // Starts a node inside the test process.
        support("TestServer", ["GyreMembership", "GyreServer", logging]),
        tests(
            "GyreServerTests",
            [
                "TestRedis", "TestServer", "TestSize", "TestSocket",
                "GyreBase", "GyreCausality", "GyreMembership", "GyreMessages", "GyreWire", "GyreServer", "GyreClient",
                "GyreRedis", "GyreSecurity", "GyreSockets", "GyreTLS", "GyreAdmin", "GyreReports", nioCore,
                nioPosix, nioEmbedded, logging,
            ]
        ),
        tests(
            "SimulationTests",
            [
                "GyreBase", "GyreCausality", "GyreRing", "GyreMembership", "GyreMessages", "GyreStorage", "GyreNode",
                "GyreSimulator", "TestSize", nioCore,
            ],
            data: ["Schedules", "Seeds"]
        ),
        tests(
            "GyreRedisTests",
            [
                "GyreBase", "GyreCausality", "GyreExecutor", "GyreMessages", "GyreRedis", "GyreSimulator",
                "GyreStorage",
                "TestSize",
                nioCore,
            ]),
        tests("ScenarioTests", ["GyreSimulator", "TestSize"], data: ["Scenarios", "Sweeps"]),
        // Breaks real nodes and checks what they promised (docs/internals/testing.md). Never installed.
        .executableTarget(
            name: "gyre-torture",
            dependencies: [
                "CLevelDB", "GyreBase", "GyreCausality", "GyreClient", "GyreLevelDB", "GyreMembership", "GyreMessages",
                "GyreHistory", "GyreRing", "GyreRedis", "GyreStorage", "TestProcess", "TestRedis", "TestSocket",
                nioCore, nioPosix,
            ],
            path: "Tests/Tools/Torture",
            swiftSettings: settings
        ),
        // The Swift program of docs/using/siblings.md, and concurrent updates for Tests/integration/siblings.
        .executableTarget(name: "cart", dependencies: ["GyreClient"], path: "Tests/Tools/Cart", packageAccess: false),
        .executableTarget(
            name: "update-load", dependencies: ["GyreClient"], path: "Tests/Tools/UpdateLoad", packageAccess: false),
        tests(
            "GyreHTTPTests",
            [
                "TestServer", "TestSocket",
                "GyreBase", "GyreCausality", "GyreClient", "GyreMembership", "GyreMessages", "GyreServer",
                "GyreReports", "GyreMetrics", "GyreHTTP", "GyreAdmin", nioCore, httpTypes, coreMetrics, lifecycle,
                logging, "GyreRing",
            ]
        ),
        tests(
            "GyreBackupTests",
            [
                "GyreBase", "GyreCausality", "GyreClient", "GyreMerkle", "GyreMessages", "GyreStorage", "GyreBackup",
                nioCore,
            ]),
        tests("GyreS3Tests", ["GyreBase", "GyreS3", "GyreSystem", nioCore, nioHTTP1, nioPosix]),
        tests(
            "GyreBackupCutTests",
            ["GyreBase", "GyreCausality", "GyreBackupCut", "GyreMessages", "GyreStorage", nioCore]),
        tests("GyreImportExportTests", ["GyreBase", "GyreImportExport", nioCore]),
        tests("GyreTracingTests", ["GyreBase", "GyreTracing", tracing]),
        tests("GyreSecurityTests", ["GyreBase", "GyreMessages", "GyreSecurity", "GyreSystem", "TestSize", nioCore]),
        tests("GyreSystemTests", ["GyreBase", "GyreSystem"]),
        tests("CommandTests", ["GyreRedis", "TestProcess", "TestRedis", "TestSocket"]),
        tests("TidyTests", []),
    ]
)

if isFuzzing {
    package.targets.append(
        .executableTarget(
            name: "fuzz-wire",
            dependencies: ["WireChecks", nioCore],
            path: "Tests/Tools/fuzz",
            exclude: ["corpus", "scripts.c"],
            swiftSettings: settings,
            linkerSettings: [.unsafeFlags(["-sanitize=fuzzer", "-use-ld=lld"])]
        )
    )
}
