import Glibc
import GyreLevelDB
import GyreStorage
import Testing

@Suite("Advice")
struct StorageAdviceTests {
    @Test("Only a damaged store is to be moved away", arguments: [ENOSPC, EDQUOT, EACCES, EROFS, EMFILE, EIO])
    func fitsTheCause(code: Int32) {
        let failure = StorageFailure(
            "a write to the store failed: IO error: 000007.log: \(String(cString: strerror(code)))")
        let text = StoreOpenError.store(failure).description
        #expect(text.contains("move the store directory away") == (code == EIO))
        #expect(text.contains("no data is lost") == (code != EIO))
    }
}
