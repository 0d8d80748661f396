import GyreMessages

/// What is rare, and how often it was met.
extension SimWorld {
    /// Counts a mark.
    func mark(_ mark: CoverageMark) { self.marks[mark, default: 0] += 1 }

    /// What is rare about exchanges.
    func noteExchange(_ question: ExchangeQuestion) {
        switch question {
        case .records: self.mark(.exchangeFetched)
        case .merge: self.mark(.exchangeSent)
        case .objects: self.mark(.exchangeCopied)
        case .root, .gatedRoot, .leaves, .keys, .suspect: break
        }
    }
}
