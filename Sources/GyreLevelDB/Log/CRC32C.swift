import CLevelDBEnvironment

/// The checksum that LevelDB's logs carry: CRC-32C (Castagnoli), as RFC 3720 Appendix B.4 defines it.
enum CRC32C {
    static func of(_ bytes: UnsafeRawBufferPointer) -> UInt32 { gyre_crc32c(0, bytes.baseAddress, bytes.count) }

    /// Masks a checksum as LevelDB does before storing it (LevelDB, `util/crc32c.h`). A CRC over data that contains
    /// unmasked CRCs would be weak.
    static func masked(_ crc: UInt32) -> UInt32 { (crc >> 15 | crc << 17) &+ 0xA282_EAD8 }
}
