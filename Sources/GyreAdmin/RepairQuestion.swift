package import GyreBase
package import GyreMessages

/// Starts, watches or cancels a repair that the asked node coordinates.
package enum RepairQuestion: NodeQuestion {
    case start(RepairRequest)
    case progress(id: UInt64)
    case cancel(id: UInt64)

    package struct Answer: Codable, Sendable {
        package let counts: RepairCounts
        package let isOver: Bool
        /// The participating nodes that cannot be reached.
        package let silent: [NodeID]
    }

    package static let topic: UInt8 = 37

    package var use: RequestUse {
        switch self {
        case .start: RequestUse("repair", .change)
        case .progress: RequestUse("repair progress")
        case .cancel: RequestUse("repair cancel", .change)
        }
    }

    package var nodeRequest: AdminRequest {
        switch self {
        case .start(let request): .repair(request)
        case .progress(let id): .repairCounts(id: id)
        case .cancel(let id): .repairCancel(id: id)
        }
    }

    package static func answer(fromNode response: ClientResponse) -> Answer? {
        guard case .repairing(let counts, let isOver, let silent) = response else { return nil }
        return Answer(counts: counts, isOver: isOver, silent: silent)
    }
}
