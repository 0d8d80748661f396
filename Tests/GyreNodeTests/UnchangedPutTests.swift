import GyreBase
import GyreCausality
import GyreMessages
import NIOCore
import Testing

@Suite("A put that replaces a strict key only if it is unchanged")
struct UnchangedPutTests {
    private func request(_ key: StrictKey, at index: Int) -> PutRequest {
        let seen = Seen.given(context(key.get(at: index)))
        var put = PutRequest(id: key.nextID(), name: key.name, seen: seen, value: ByteBuffer(string: "loaded"))
        put.skipsClientLimits = true
        put.ifUnchanged = true
        return put
    }

    @Test func succeedsThroughEveryNodeAndMayBeRepeated() throws {
        let key = try StrictKey(count: 4)
        for index in 0..<4 {
            #expect(key.put("old", at: 0).isStored)
            let put = self.request(key, at: index)
            for _ in 0..<2 { #expect(key.cluster.ask(index, .put(put)).isStored) }
            #expect(values(key.get(at: 0)) == ["loaded"])
        }
    }

    @Test(arguments: [false, true])
    func failsAfterAnotherWrite(deletes: Bool) throws {
        let key = try StrictKey()
        #expect(key.put("old", at: 0).isStored)
        let put = self.request(key, at: 0)
        key.cluster.disconnect([0])
        #expect((deletes ? key.delete(at: 1) : key.put("new", at: 1)).isStored)
        key.cluster.heal()
        #expect(key.cluster.ask(0, .put(put)) == .failed(.exists))
        #expect(values(key.get(at: 0)) == (deletes ? [] : ["new"]))
    }
}
