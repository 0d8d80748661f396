package import GyreAdmin
import GyreBase
package import GyreClient
import GyreMembership

/// The current settings of each node, as `gyre settings` and the status page show them.
package struct SettingsSummary: Sendable {
    /// The nodes on which a setting has the same value and origin.
    package struct Row: Sendable {
        package let setting: Setting
        /// The names of the nodes.
        package fileprivate(set) var nodes: [String]
    }

    /// What each member has answered.
    package let answers: [MemberAnswer<SettingsQuestion.Answer>]
    private let names: Set<String>?

    /// Limits the summary to the settings in `names`, unless that is nil.
    package init(_ answers: [MemberAnswer<SettingsQuestion.Answer>], only names: Set<String>? = nil) {
        self.answers = answers
        self.names = names
    }

    /// Asks all members.
    package static func gather(_ client: GyreClient, timeout: Duration) async throws(GyreError) -> SettingsSummary {
        SettingsSummary(try await client.inquire(SettingsQuestion(), timeout: timeout))
    }

    /// The rows, sorted by setting name.
    package var rows: [Row] {
        var rows: [String: [Row]] = [:]
        for answer in self.answers {
            for setting in self.settings(of: answer) {
                let same = rows[setting.name]?.firstIndex {
                    $0.setting.value == setting.value && $0.setting.origin == setting.origin
                }
                if let same {
                    rows[setting.name]?[same].nodes.append(answer.member.name)
                } else {
                    rows[setting.name, default: []].append(Row(setting: setting, nodes: [answer.member.name]))
                }
            }
        }
        return rows.sorted { $0.key < $1.key }.flatMap(\.value)
    }

    package var json: JSONText {
        let nodes = self.answers.map { $0.json(with: [("settings", .list(self.settings(of: $0).map(\.json)))]) }
        return .object([("nodes", .list(nodes))])
    }

    private func settings(of answer: MemberAnswer<SettingsQuestion.Answer>) -> [Setting] {
        ((try? answer.result.get())?.settings ?? []).filter { self.names?.contains($0.name) ?? true }
    }
}

extension Setting {
    var json: JSONText {
        .object([
            ("name", .text(self.name)), ("value", self.value.map(JSONText.text) ?? .null),
            ("origin", .text(self.origin.rawValue)), ("at_start", self.atStart.map(JSONText.text) ?? .null),
            ("changeable", .bool(self.isChangeable)),
        ])
    }
}

extension MemberAnswer {
    /// A JSON object with the member's name, node ID and error, followed by `fields`.
    func json(with fields: [(String, JSONText)]) -> JSONText {
        let error: JSONText = if case .failure(let error) = self.result { error.json } else { .null }
        let first: [(String, JSONText)] = [
            ("name", .text(self.member.name)), ("node", .text(self.member.node.description)), ("error", error),
        ]
        return .object(first + fields)
    }
}
