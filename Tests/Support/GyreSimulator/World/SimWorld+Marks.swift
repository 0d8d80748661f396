import GyreMessages

/// Counts coverage marks.
extension SimWorld {
    func mark(_ mark: CoverageMark) { self.marks[mark, default: 0] += 1 }

    /// Counts the coverage marks for an anti-entropy request.
    func noteExchange(_ question: ExchangeQuestion) {
        switch question {
        case .records: self.mark(.exchangeFetched)
        case .merge: self.mark(.exchangeSent)
        case .objects: self.mark(.exchangeCopied)
        case .root, .gatedRoot, .leaves, .keys, .suspect: break
        }
    }
}
