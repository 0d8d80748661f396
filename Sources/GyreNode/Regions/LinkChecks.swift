import GyreBase
import GyreMembership
import GyreMessages

/// The state of a `gyre region add` on the node that received the command.
final class Invitation {
    /// How long a check continues after its request has timed out. The command repeats the request within this time.
    static let unattendedMost = TimeSpan.seconds(10)

    let change: RegionChange
    /// The client that waits for the result; nil between two requests of a long check.
    var target: ReplyTarget?
    var deadline: Instant
    /// The connection over which the clusters are compared.
    var connection: RemoteConnection?
    var remoteInventory: LinkInventory?
    var join = KeyJoin()
    var isAwaitingPage = false
    /// Whether the check has passed, and the other node was asked to accept the link.
    var isConfirmed = false

    init(_ change: RegionChange, _ target: ReplyTarget, until deadline: Instant) {
        self.change = change
        self.target = target
        self.deadline = deadline
    }
}

/// The check for conflicts before two clusters are linked for the first time (docs/internals/regions.md).
///
/// The inviting node is the one that received `gyre region add`. The invited node answers its first `LinkHello` with a
/// `LinkInventory` and with pages of keys. The inviting node compares them with its own, and repeats its hello if the
/// link may be made.
extension Node {
    /// The maximum number of concurrent checks on an invited node.
    private static let surveysMax = 4

    mutating func onLinkCheck(_ message: LinkCheckMessage, over connection: RemoteConnection) {
        guard let address = connection.dialled else { return self.answerLinkCheck(message, over: connection) }
        guard let invitation = self.regions.invitation, invitation.change.seeds.contains(address.description),
            (invitation.connection ?? connection) === connection
        else { return self.close(connection) }
        if invitation.connection == nil {
            invitation.connection = connection
            self.beginSurvey(over: connection)
        }
        switch message {
        case .working: break
        case .inventory(let inventory): invitation.remoteInventory = inventory
        case .keys(let names, let next) where invitation.join.add(names, next: next, from: .remote):
            invitation.isAwaitingPage = false
        case .keys, .list, .homes: self.close(connection, fault: "the remote node sent an invalid list of keys")
        }
    }

    // MARK: - The invited node

    /// Returns true if the inviting node has checked the current `LinkInventory`. Otherwise begins the check, or
    /// refuses the link.
    mutating func isChecked(_ connection: RemoteConnection) -> Bool {
        if let survey = connection.survey {
            if survey.sentInventory == self.inventory(survey) { return true }
            self.refuse(
                connection,
                "the members, users or bucket properties of the remote region changed during the conflict check; "
                    + "try again"
            )
        } else if self.regions.connections.values.count(where: { $0.survey != nil }) >= Self.surveysMax {
            self.refuse(
                connection, "the remote node is already checking \(Self.surveysMax) other links; try again later")
        } else {
            self.beginSurvey(over: connection)
            self.say(.region(.check(.working)), over: connection)
        }
        return false
    }

    private mutating func answerLinkCheck(_ message: LinkCheckMessage, over connection: RemoteConnection) {
        guard let survey = connection.survey else { return self.close(connection) }
        switch message {
        case .working: break
        case .list(let position):
            guard let work = survey.beginKeys(from: position) else { return self.close(connection) }
            self.perform(work, for: connection)
        case .homes(let homes): survey.homes = homes
        case .inventory, .keys: self.close(connection)
        }
    }

    /// Advances each `ClusterSurvey`, and sends its results or refuses the link. Called on every tick.
    mutating func continueSurveys() {
        let connections = self.regions.connections.values.filter { $0.survey != nil }
        for connection in connections.sorted(by: { $0.number < $1.number }) {
            guard let survey = connection.survey else { continue }
            while let work = survey.nextWork() { self.perform(work, for: connection) }
            if let failure = survey.failure {
                self.refuse(connection, "cannot check region \(self.regions.name) for conflicts: \(failure)")
            } else if let name = survey.largeCollection {
                let reason = Self.explanation(ofLarge: name)
                self.refuse(connection, "cannot link region \(self.regions.name), because \(reason)")
            } else if connection.dialled == nil, survey.isReady {
                self.sendResults(of: survey, over: connection)
            }
        }
    }

    private mutating func sendResults(of survey: ClusterSurvey, over connection: RemoteConnection) {
        if survey.sentInventory == nil {
            let inventory = self.inventory(survey)
            survey.sentInventory = inventory
            self.say(.region(.check(.inventory(inventory))), over: connection)
        }
        if let page = survey.takeKeys() {
            self.say(.region(.check(.keys(page.names, next: page.next))), over: connection)
        }
    }

    // MARK: - The inviting node

    /// Advances a pending `gyre region add`, and ends it if it has failed. Called on every tick.
    mutating func continueInvitation() {
        guard let invitation = self.regions.invitation else { return }
        let faults = self.regions.faults
        let isDue = self.now.instant >= invitation.deadline
        guard let connection = invitation.connection else {
            let seeds = invitation.change.seeds
            guard isDue || seeds.allSatisfy({ faults[$0] != nil }) else { return }
            return self.endInvitation(seeds.map { "\($0): \(faults[$0] ?? "no response")" }.joined(separator: "; "))
        }
        guard self.regions.connections[connection.number] != nil else {
            return self.endInvitation(
                connection.dialled.flatMap { faults[$0.description] } ?? "the connection was closed")
        }
        if self.draining || isDue && invitation.target == nil {
            return self.endInvitation("the conflict check was interrupted")
        }
        if isDue, let target = invitation.target.take() {
            invitation.deadline = self.now.instant.advanced(by: Invitation.unattendedMost)
            self.answer(target, .failed(.timeout))
        }
        if !invitation.isConfirmed { self.continueCheck(of: invitation, over: connection) }
    }

    private mutating func continueCheck(of invitation: Invitation, over connection: RemoteConnection) {
        guard let survey = connection.survey, survey.isReady, let theirs = invitation.remoteInventory else {
            return
        }
        if let page = survey.takeKeys() {
            let isValid = invitation.join.add(page.names, next: page.next, from: .local)
            guard isValid else { return self.endInvitation("the local list of keys is invalid") }
            invitation.isAwaitingPage = false
        }
        guard !invitation.isAwaitingPage else { return }
        // Skip the check if another node has made this link meanwhile, because common keys are then expected.
        if !self.isLinked(with: invitation.change.region) {
            let conflicts = LinkConflicts(
                local: .init(region: self.regions.name, inventory: self.inventory(survey)),
                remote: .init(region: invitation.change.region, inventory: theirs))
            if let reason = conflicts.refusal { return self.endInvitation(reason) }
            let isMerging = invitation.change.isForced
            if !isMerging || conflicts.haveCommonSource, let request = invitation.join.request {
                return self.fetchKeys(request, for: invitation, connection)
            }
            if let reason = conflicts.objection(toCommonKeys: invitation.join.collisions, isMerging: isMerging) {
                return self.endInvitation(reason)
            }
            survey.homes = self.chooseHomes(for: invitation.change, survey, remote: theirs)
            guard survey.homes != nil else {
                return self.endInvitation(
                    "only one region can write a strict bucket, and either cluster may be in use. "
                        + "Choose with --home \(self.regions.name) or --home \(invitation.change.region), "
                        + "or use --home none to let all regions write without strict mode between them")
            }
        }
        // No link is made for a command that was interrupted.
        guard invitation.target != nil else { return }
        if let homes = survey.homes, theirs.strictness != nil {
            self.say(.region(.check(.homes(homes))), over: connection)
        }
        invitation.isConfirmed = true
        self.greet(connection)
    }

    private mutating func fetchKeys(
        _ request: KeyJoin.Request, for invitation: Invitation, _ connection: RemoteConnection
    ) {
        invitation.isAwaitingPage = true
        switch request.side {
        case .remote: self.say(.region(.check(.list(from: request.from))), over: connection)
        case .local:
            guard let work = connection.survey?.beginKeys(from: request.from) else {
                preconditionFailure("a survey is asked for two pages at a time")
            }
            self.perform(work, for: connection)
        }
    }

    /// Ends the invitation without a link.
    mutating func endInvitation(_ reason: String) {
        guard let invitation = self.regions.invitation.take() else { return }
        if let connection = invitation.connection { self.close(connection) }
        self.event(.linkChanged(LinkChange(kind: .notAdded, region: invitation.change.region)))
        self.answer(
            invitation.target ?? .nobody,
            .failed(.badRequest("region \(invitation.change.region) was not added: \(reason)")))
    }
}
