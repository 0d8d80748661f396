/// The location at which restores record the keys that they have written (docs/internals/storage-format.md).
public enum RestoreNoteKeys {
    /// The bucket, which clients may also use for other keys.
    public static let bucket = "gyre"
    /// The prefix of the keys that store `RestoreNote`s.
    public static let prefix = "restored/"
}
