import GyreAdmin
import GyreClient
package import GyreMessages

/// The effect of a restore on the users and the authentication mode.
package struct UserOutcome: Sendable {
    /// Users that were added because the cluster had never had them.
    package var added: [UserName] = []
    /// Users that already exist with the same grants. They keep their secrets.
    package var present: [UserName] = []
    /// Users that exist with different grants, rules or state, or that are marked as removed in the backup. They are
    /// left unchanged.
    package var differing: [UserName] = []
    /// Users that were removed in the cluster, and are not added again.
    package var removed: [UserName] = []
    /// The reason why users were not restored, if they were skipped.
    package var skipped: String?
    /// The cluster's authentication mode after the restore.
    package var mode: AccessMode
    /// Whether the restore set the mode.
    package var isModeSet = false
    /// The reason why setting the mode failed, if it did.
    package var failure: String?
}

/// Adds the backup's users that the cluster has never had, and raises the authentication mode to that of the backup.
///
/// Changes made in the cluster are kept even with `--overwrite`, because an old secret or grant that came back would go
/// unnoticed.
struct UserRestore {
    private let requests: RestoreRequests
    private let client: GyreClient
    private let isDry: Bool
    /// The authentication mode of the backup's cluster, or `off` if the backup does not record it.
    private let wanted: AccessMode
    /// The reason why the mode is not raised to `wanted`.
    private var hindrance = "this restore did not change users or the authentication mode"
    private var setsMode = false
    private(set) var outcome = UserOutcome(mode: .on)

    init(_ client: GyreClient, _ requests: RestoreRequests, _ receipt: BackupReceipt, isDry: Bool) {
        self.client = client
        self.requests = requests
        self.isDry = isDry
        self.wanted = receipt.mode ?? .off
    }

    /// Records that users are not restored, and why.
    mutating func skip(_ reason: String) async throws {
        self.outcome.skipped = reason
        self.outcome.mode = try await self.ask(.mode)?.mode ?? .on
    }

    /// Adds the missing users. This runs before the keys are restored, so that keys are not written to a cluster that
    /// cannot protect them.
    mutating func add(_ users: [UserRecord], _ meter: any BackupMeter) async throws {
        guard !users.isEmpty else { return try await self.skip("the original cluster had no users") }
        guard let report = try await self.ask(.users) else {
            self.outcome.skipped = "restoring users requires the permission admin:*"
            return
        }
        self.outcome.mode = report.mode
        let known: [KnownUsers.Answer]
        do throws(GyreError) { known = try await self.client.answers(to: KnownUsers()) } catch {
            guard report.mode >= self.wanted else { throw Self.refusal("users", error) }
            self.outcome.skipped = error.message
            return
        }
        let present = Set(known.flatMap(\.present).compactMap { try? UserName($0) })
        let removed = Set(known.flatMap(\.removed).compactMap { try? UserName($0) })
        // If the cluster no longer knows the names of all removed users, any missing user may be one of them.
        let hasForgottenUsers = known.contains(where: \.hasForgottenUsers)
        for user in users {
            if let existing = report.users.first(where: { $0.name == user.name }) {
                if user.isShown(as: existing) {
                    self.outcome.present.append(user.name)
                } else {
                    self.outcome.differing.append(user.name)
                }
            } else if user.rights.isRemoved {
                continue
            } else if removed.contains(user.name) || hasForgottenUsers && !present.contains(user.name) {
                self.outcome.removed.append(user.name)
            } else if !present.contains(user.name), try await self.add(user) {
                self.outcome.added.append(user.name)
            } else {
                self.outcome.differing.append(user.name)
            }
        }
        guard report.mode < self.wanted else { return }
        if known.contains(where: \.hasMode) {
            self.hindrance = "the mode was set explicitly in this cluster"
        } else if !present.isSubset(of: users.map(\.name)) {
            self.hindrance = "this cluster has users that are not in the backup"
        } else {
            self.setsMode = true
            if !self.isDry {
                meter.warn(
                    "this cluster accepts unauthenticated clients until the restore finishes and "
                        + "sets auth to \(self.wanted.text)"
                )
            }
        }
    }

    /// Sets the authentication mode. This runs last, because it locks out a restore that is not authenticated.
    mutating func finish(_ meter: any BackupMeter) async throws {
        if self.setsMode {
            do {
                if !self.isDry {
                    let (client, wanted) = (self.client, self.wanted)
                    // Treat a denial as success: it means that an earlier attempt turned authentication on, and its
                    // response was lost.
                    _ = try await self.requests.withRetries { try await client.accessUnlessDenied(.setMode(wanted)) }
                }
                (self.outcome.mode, self.outcome.isModeSet) = (self.wanted, true)
            } catch let error as GyreError {
                (self.outcome.failure, self.hindrance) = (error.message, "setting the mode failed")
            }
        }
        guard self.outcome.mode < self.wanted else { return }
        meter.warn(
            "this cluster accepts unauthenticated clients, although the original cluster had auth set to "
                + "\(self.wanted.text): \(self.hindrance). To change the mode, run 'gyre auth \(self.wanted.text)'."
        )
    }

    private func ask(_ request: AccessRequest) async throws -> AccessReport? {
        try await self.requests.withRetries { try await self.client.accessUnlessDenied(request) }
    }

    /// Adds a user. Returns false if a different user with the same name was added concurrently.
    private func add(_ user: UserRecord) async throws -> Bool {
        guard !self.isDry else { return true }
        let rights = user.rights
        var changes = rights.secrets.map(UserChange.addSecret) + rights.grants.map(UserChange.grant)
        let rules = rights.explicitRules
        if !rules.isEmpty { changes.append(.setRules(rules, was: UserRules())) }
        changes.append(rights.isEnabled ? .enable : .disable)
        do {
            _ = try await self.requests.withRetries {
                try await self.client.accessReport(.change(user.name, changes, mustBeNew: true))
            }
            return true
        } catch let error as GyreError {
            guard let existing = try await self.ask(.user(user.name))?.users.first else {
                throw Self.refusal("user \(user.name)", error)
            }
            return user.isShown(as: existing)
        }
    }

    private static func refusal(_ what: String, _ error: GyreError) -> GyreError {
        GyreError(
            error.code, "cannot restore the backup's \(what), so no keys were restored: \(error.message)",
            try: "use --no-users to restore only the keys")
    }
}

extension UserRecord {
    /// Whether `report` matches this record, ignoring secrets.
    fileprivate func isShown(as report: UserReport) -> Bool {
        let rights = self.rights
        return !rights.isRemoved && rights.isEnabled == report.isEnabled && rights.grants == report.grants
            && [rights.rules, rights.explicitRules].contains(report.rules)
    }
}
