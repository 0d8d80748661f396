import GyreBase

/// The progress of copying a nearly empty partition from another owner, page by page in storage order.
///
/// Local writes during the copy are safe, because pages are merged. The next exchange handles keys that only the local
/// node has, and writes to the peer that the copy missed. Not shared between threads.
struct CopyProgress: Sendable {
    /// All tokens of the partition.
    let tokens: ClosedRange<Token>
    /// A bit mask of the inner nodes that differed before the copy. Their leaves are compared if the copy changes
    /// nothing.
    let mask: UInt32
    /// The last name received.
    var last: ObjectName?
    /// Whether the last page has been received.
    var isComplete = false
    /// Whether a page request is in flight.
    var isAsked = false
    /// The number of objects that changed the local store.
    var changed = 0

    init(tokens: ClosedRange<Token>, mask: UInt32) {
        self.tokens = tokens
        self.mask = mask
    }

    /// The request for the next page.
    var listing: Listing { Listing(tokens: self.tokens, after: self.last) }

    /// Records a received page. Returns the fault if the page is invalid.
    mutating func take(_ page: KeyPage, entriesMax: Int) -> PageFault? {
        if let fault = page.fault(for: self.listing, entriesMax: entriesMax) { return fault }
        self.last = page.entries.last?.name ?? self.last
        self.isComplete = page.complete
        self.isAsked = false
        return nil
    }
}
