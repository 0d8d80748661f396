import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import Testing

/// What a node does when its disk fills up.
@Suite struct DiskRoomTests {
    private let full = DiskRoom(freeBytes: 300 << 20, sizeBytes: 100 << 30)
    private let ample = DiskRoom(freeBytes: 50 << 30, sizeBytes: 100 << 30)

    @Test func putsGoToOwnersWithRoomAndAreRefusedWithoutAny() throws {
        let cluster = try TestCluster(count: 3)
        for (count, index) in [0, 1, 2].enumerated() {
            cluster.deliver(index, .room(self.full))
            for asked in 0..<3 {
                let answer = cluster.ask(asked, try cluster.put("v\(asked)", "k\(count)", seen: .overwrite))
                if count < 2 {
                    guard case .stored = answer else {
                        Issue.record("with \(count + 1) full disks node \(asked) says \(answer as Any)")
                        continue
                    }
                } else {
                    #expect(answer == .failed(.diskFull))
                }
            }
        }
        // Reads and deletes go on.
        #expect(values(cluster.ask(0, .get(GetRequest(name: try cluster.name("k0"))))) == ["v2"])
        let delete = DeleteRequest(
            id: RequestID(client: 9, sequence: 1), name: try cluster.name("k0"), seen: .overwrite)
        guard case .stored = cluster.ask(1, .delete(delete)) else {
            Issue.record("deletes make room")
            return
        }
        cluster.deliver(0, .room(self.ample))
        guard case .stored = cluster.ask(0, try cluster.put("v", "k2", seen: .overwrite)) else {
            Issue.record("there is room again")
            return
        }
        #expect(cluster.nodes[0].events.filter { $0 == .diskFull(true) || $0 == .diskFull(false) }.count == 2)
    }

    @Test func eachKindOfWriteStopsAtItsOwnPartOfTheReserve() {
        let cases: [(freeMiB: UInt64, copied: [DiskNeed])] = [
            (300, [.addition, .update, .removal]), (230, [.update, .removal]), (100, [.removal]), (1, []),
        ]
        for (free, copied) in cases {
            let room = DiskRoom(freeBytes: free << 20, sizeBytes: 100 << 30)
            for need in [DiskNeed.addition, .update, .removal] {
                #expect(room.takesCopy(need, bytes: 1 << 20) == copied.contains(need))
                #expect(room.coordinates(need, bytes: 1 << 20) == (copied.contains(need) && need != .addition))
            }
        }
    }

    @Test func theReserveCoversACompactionAndIsLeftWithAMargin() {
        #expect(self.full.reserveBytes == 328 << 20)
        #expect(DiskRoom(freeBytes: 0, sizeBytes: 1 << 30).reserveBytes == 120 << 20)
        #expect(DiskRoom(freeBytes: 0, sizeBytes: 64 << 20).reserveBytes == 24 << 20)
        for mebibytes: UInt64 in [128, 130, 700, 2_048, 4_096, 1 << 20] {
            let room = DiskRoom(freeBytes: 0, sizeBytes: mebibytes << 20)
            #expect(room.compactionBytes >= 25 * room.tableBytes)
        }
        let justEnough = DiskRoom(freeBytes: 329 << 20, sizeBytes: 100 << 30)
        #expect(!justEnough.refusesPuts(already: false))
        #expect(justEnough.refusesPuts(already: true))
        #expect(DiskRoom(freeBytes: 14 << 30, sizeBytes: 100 << 30).isScant)
        #expect(!DiskRoom(freeBytes: 21 << 30, sizeBytes: 4 << 40).isScant)
    }
}
