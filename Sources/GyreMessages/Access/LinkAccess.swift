/// The access mode that a node reports to a node of another region.
///
/// Linked regions share their keys, their users and the mode that `gyre auth` stores. The flag `--auth` is not shared.
/// A node that is protected only by that flag must therefore not connect to a node with a less strict mode.
public struct LinkAccess: Hashable, Sendable {
    /// The mode that `gyre auth` has set; nil if it was never set.
    public let stored: AccessMode?
    /// The minimum mode that the node's `--auth` requires.
    public let least: AccessMode

    public init(stored: AccessMode?, least: AccessMode) {
        self.stored = stored
        self.least = least
    }

    /// The mode that the node enforces.
    public var inForce: AccessMode { max(self.stored ?? .off, self.least) }

    /// The text sent in a `LinkHello`, as `STORED:LEAST`. `STORED` is empty if `stored` is nil, and `:LEAST` is omitted
    /// if `least` is `off`.
    public var text: String {
        (self.stored?.text ?? "") + (self.least == .off ? "" : ":\(self.least.text)")
    }

    /// Reads `text`; nil for any other spelling.
    public init?(text: String) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false).map { AccessMode(text: String($0)) }
        self.init(stored: parts[0], least: parts.count > 1 ? parts[1] ?? .off : .off)
        guard self.text == text else { return nil }
    }

    /// Returns why this node, which is in `region`, must not connect to a node of `otherRegion`, or nil if it may.
    ///
    /// Different `stored` modes are allowed, because the connection itself replicates the mode. Both nodes can log the
    /// returned text unchanged.
    public func objection(in region: String, to other: LinkAccess, in otherRegion: String) -> String? {
        self.shortfall(in: region, from: other, in: otherRegion)
            ?? other.shortfall(in: otherRegion, from: self, in: region)
    }

    /// Like `objection(in:to:in:)`, but for a new link, which also must not replace a mode that an operator has set.
    public func objection(in region: String, toLinking other: LinkAccess, in otherRegion: String) -> String? {
        if let reason = self.objection(in: region, to: other, in: otherRegion) { return reason }
        // After linking, either region's stored mode may replace the other. That is harmless only if `--auth` in each
        // region is at least as strict as both stored modes.
        guard let local = self.stored, let theirs = other.stored, local != theirs,
            max(local, theirs) > min(self.least, other.least)
        else { return nil }
        return
            "the authentication mode is '\(local.text)' in region \(region) but '\(theirs.text)' in region "
            + "\(otherRegion); set the same mode in both with 'gyre auth' first"
    }

    private func shortfall(in region: String, from other: LinkAccess, in otherRegion: String) -> String? {
        guard self.inForce < other.least else { return nil }
        let mode = other.least.text
        return
            "the authentication mode is '\(self.inForce.text)' in region \(region), "
            + "but region \(otherRegion) runs with --auth \(mode); "
            + "run 'gyre auth \(mode)' in \(region), or start its nodes with --auth \(mode)"
    }
}
