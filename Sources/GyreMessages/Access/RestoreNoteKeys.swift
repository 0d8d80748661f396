/// The location at which restores record the keys that they have written (docs/internals/storage-format.md).
package enum RestoreNoteKeys {
    /// The bucket, which clients may also use for other keys.
    package static let bucket = "gyre"
    /// The prefix of the keys that store `RestoreNote`s.
    package static let prefix = "restored/"
}
