import GyreBase
import GyreStorage
import NIOCore

/// What must hold for a backup to be restored. A backup says `done` by the same checks that a restore begins with.
extension BackupDirectory {
    /// The index of that name, once its bytes were checked.
    func index(_ name: String, withObjects: Bool = true) throws(BackupError) -> PartitionIndex {
        let reader = try self.soundFile(name)
        let bytes = try reader.read(at: 0, length: Int(reader.bytes))
        guard let index = try? PartitionIndex(decoding: bytes, withObjects: withObjects) else {
            throw BackupError("\(self.file(name)) is not a backup index, or was written by a newer version of Gyre")
        }
        return index
    }

    /// A file that holds what its name says.
    private func soundFile(_ name: String) throws(BackupError) -> FileReader {
        let reader = try FileReader(self.file(name))
        guard name.contains("-\(try reader.hash()).") else { throw self.damage(of: name) }
        return reader
    }

    private func damage(of name: String) -> BackupError { BackupError("\(self.file(name)) is damaged") }

    /// The record at `place`, once it was compared with its digest.
    func record(
        of name: ObjectName, digest: UInt64, at place: RecordPlace, in reader: FileReader, named file: String
    ) throws(BackupError) -> ByteBuffer {
        let record = try reader.read(at: place.offset, length: place.length)
        guard RecordDigest(of: record, name: name).rawValue == digest else { throw self.damage(of: file) }
        return record
    }

    /// What is wrong with the files of an index, by their place in it.
    ///
    /// The hash of a file does not vouch for its records: older programs copied them from file to file unseen, damaged ones too.
    func faults(of index: PartitionIndex, _ onRecord: (ObjectName, ByteBuffer) -> Void) -> [Int: BackupError] {
        var places = [[Int]](repeating: [], count: index.files.count)
        for (number, entry) in index.objects.enumerated() {
            if let place = entry.object.place { places[place.file].append(number) }
        }
        var faults: [Int: BackupError] = [:]
        for (file, fileName) in index.files.enumerated() {
            do throws(BackupError) {
                let reader = try self.soundFile(fileName)
                for number in places[file] {
                    let (name, object) = index.objects[number]
                    guard let place = object.place else { continue }
                    onRecord(
                        name, try self.record(of: name, digest: object.digest, at: place, in: reader, named: fileName))
                }
            } catch {
                faults[file] = error
            }
        }
        return faults
    }

    /// The index of that name, once all its records were checked too.
    func wholeIndex(_ name: String, _ onRecord: (ObjectName, ByteBuffer) -> Void = { _, _ in }) throws(BackupError)
        -> PartitionIndex
    {
        let index = try self.index(name)
        if let fault = self.faults(of: index, onRecord).min(by: { $0.key < $1.key }) { throw fault.value }
        return index
    }

    /// The indexes among the `listed` files of a backup, one for each of `partitionCount` partitions and in their order.
    func indexes(of backup: String, listed: [String], partitionCount: Int) throws(BackupError) -> [String] {
        let indexes = listed.filter { $0.hasSuffix(".keys") }.sorted()
        guard partitionCount > 0, indexes.count == partitionCount,
            indexes.enumerated().allSatisfy({ BackupNames.partition(ofFile: $0.element) == $0.offset })
        else {
            throw BackupError(
                "\(self.path)/\(backup)/\(Self.checksumsName) is damaged: it does not list every partition")
        }
        return indexes
    }

    /// Reads all of a file in the folder of a backup. `hash` is what the receipt says of it; older programs wrote none.
    func part<Content>(
        _ name: String, of backup: String, hash: String?, decode: (inout ByteReader) throws -> Content
    ) throws(BackupError) -> Content {
        let path = "\(self.path)/\(backup)/\(name)"
        let file = try FileReader(path)
        let found = try file.hash()
        var reader = ByteReader(try file.read(at: 0, length: Int(file.bytes)))
        guard hash ?? found == found, let content = try? decode(&reader), reader.readableBytes == 0 else {
            throw BackupError("\(path) is damaged")
        }
        return content
    }
}
