import Testing

/// The rules of the house, on every file of the project.
@Suite struct TidyTests {
    @Test func theProjectIsFound() {
        #expect(Project.exists("Package.swift"))
        #expect(!Project.sources.isEmpty)
        #expect(!Project.tests.isEmpty)
    }

    @Test func importsFollowTheArrows() { expectNone(Project.sources.flatMap(Rules.imports)) }

    @Test func theArchitectureNamesEveryModuleAndOnlyImportsThatExist() throws {
        let page = try #require(Project.pages.first { $0.path == "docs/ARCHITECTURE.md" })
        for module in Arrows.allowed.keys {
            let line = try #require(page.lines.first { $0.hasPrefix("| \(module) |") }, "\(module)")
            let row = line.split(separator: "|").map { $0.dropFirst().dropLast() }
            let code = Project.sources.filter { $0.module == module }.flatMap(\.code)
            for other in row[2].split(separator: ", ") {
                #expect(code.contains { $0.hasSuffix("import \(other)") }, "\(module) does not import \(other)")
            }
        }
    }

    @Test func theClientImportsNoModuleOfOnePlatformUnconditionally() {
        let modules = Arrows.client
        #expect(modules.isSuperset(of: ["GyreClient", "GyreBase", "GyreSystem", "GyreTLS"]))
        expectNone(Project.sources.filter { modules.contains($0.module) }.flatMap(Rules.unguardedPlatformImports))
    }

    @Test func theLibrariesInCHaveOneRoomEach() {
        for (library, room) in [
            ("CXXHash", "GyreBase"), ("CLevelDB", "GyreLevelDB"), ("CYAML", "gyre"), ("CLua", "GyreServer"),
            ("CZlib", "GyreImportExport"), ("COpenAPI", "GyreHTTP"), ("CExpat", "GyreS3"),
        ] {
            #expect(Arrows.allowed.filter { $0.value.contains(library) }.map(\.key) == [room])
        }
    }

    @Test func onlyGyreSystemReadsTheWallClock() {
        let readers = Project.sources.filter { file in
            file.code.contains { $0.containsWord("CLOCK_REALTIME") || $0.containsWord("Date()") }
        }
        #expect(readers.map(\.path) == ["Sources/GyreSystem/WallClock.swift"], "use WallTime.current")
    }

    @Test func testsThatStartNodesShowTheirLogs() {
        for file in Project.tests where file.code.contains(where: { $0.contains("ServedNode.start") }) {
            let hasTrait = file.code.contains { $0.contains(".showsNodeLogs") }
            #expect(hasTrait, "\(file.path): add the trait .showsNodeLogs to the suite")
        }
    }

    @Test func pureRoomsAreAllowedNothingImpure() {
        let impure = Arrows.platform.union(["NIOPosix", "NIOConcurrencyHelpers", "Logging", "Metrics"])
        for room in Arrows.pure { #expect(Arrows.allowed[room]?.isDisjoint(with: impure) == true, "\(room)") }
    }

    @Test func testsUseTheFaceOfPureRooms() { expectNone(Project.tests.flatMap(Rules.testableImports)) }

    @Test func pureRoomsDoNotReadTheWorld() {
        expectNone(Project.sources.filter { Arrows.pure.contains($0.module) }.flatMap(Rules.impureWords))
    }

    @Test func nothingTrapsOnPurpose() {
        expectNone((Project.sources + Project.tests).flatMap(Rules.forbiddenEverywhere))
    }

    @Test func nothingIsLeftUnfinished() { expectNone(Project.sources.flatMap(Rules.unfinishedWork)) }

    @Test func uncheckedSendableIsProven() {
        expectNone((Project.sources + Project.tests).flatMap(Rules.uncheckedWithoutProof))
    }

    @Test func filesAreShort() { expectNone((Project.sources + Project.tests).flatMap(Rules.fileLength)) }

    @Test func mechanismsDoNotExtendTheNode() { expectNone(Project.sources.flatMap(Rules.nodeExtensions)) }

    @Test func fewFilesNameAFormat() { expectNone(Project.sources.flatMap(Rules.formatNames)) }

    @Test func factsAndCausesAreTyped() { expectNone(Project.sources.flatMap(Rules.untypedFacts)) }

    @Test func everyQuestionHasARowInTheTable() throws {
        let table = try #require(Project.sources.first { $0.name == "QuestionTable.swift" }).code.joined()
        let code = Project.sources.filter { $0.module == "GyreAdmin" }.flatMap(\.code)
        let names = code.compactMap { $0.firstMatch(of: /(?:struct|enum|extension) (\w+): (?:Node)?Question\b/)?.1 }
        #expect(names.count >= 30)
        for name in names { #expect(table.contains("\(name).self"), "add a row for \(name) to QuestionTable.swift") }
    }

    @Test func functionsAreShort() { expectNone(Project.sources.flatMap(Rules.functionLength)) }

    @Test func onlyWordsOfTheFieldAreUsed() {
        expectNone((Project.sources + Project.pages).flatMap(Rules.words))
    }

    @Test func linksBetweenPagesLeadSomewhere() {
        expectNone(Project.pages.flatMap { Rules.links($0, exists: Project.exists) })
    }

    @Test func linksToHeadingsLeadSomewhere() {
        let anchors = Dictionary(uniqueKeysWithValues: Project.pages.map { ($0.path, Anchors.of($0)) })
        expectNone(Project.pages.flatMap { Anchors.brokenLinks(in: $0, anchors: anchors) })
    }

    @Test func pagesThatCodeMentionsExist() {
        let anchors = Dictionary(uniqueKeysWithValues: Project.pages.map { ($0.path, Anchors.of($0)) })
        #expect(Project.otherFiles.contains { $0.path == "cluster/gyre.service" })
        // The tests of the rules name missing pages on purpose.
        let files = (Project.sources + Project.tests + Project.otherFiles)
            .filter { $0.path != "Tests/TidyTests/RuleTests.swift" }
        expectNone(files.flatMap { ManualPaths.broken(in: $0, anchors: anchors, exists: Project.exists) })
    }

    /// Prints every finding on a line of its own.
    private func expectNone(_ findings: [Finding], _ location: SourceLocation = #_sourceLocation) {
        for finding in findings { Issue.record("\(finding)", sourceLocation: location) }
    }
}
