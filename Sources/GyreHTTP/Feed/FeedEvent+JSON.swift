import GyreBase
package import GyreClient
package import GyreReports
import NIOCore

extension FeedEvent {
    /// The name of the event.
    package var word: String { self.kind.word }

    /// The event as JSON. A key has the same form as in `/v1/key`, but is not truncated.
    package var json: JSONText {
        .object([("event", .text(self.word))] + self.kind.fields + [("token", .text(self.token))])
    }
}

extension FeedEvent.Kind {
    var word: String {
        switch self {
        case .changed(let change): change.isDeleted ? "deleted" : "changed"
        case .listAnew: "list_anew"
        case .position: "position"
        }
    }

    /// The fields of the event other than `event` and `token`.
    var fields: [(String, JSONText)] {
        switch self {
        case .listAnew: return []
        case .position(let nodes): return [("waits_for", .list(nodes.map(JSONText.text)))]
        case .changed(let change):
            let name = [JSONText.field("bucket", change.name.bucket), JSONText.field("key", change.key)]
            if change.isKeyOnly { return name }
            if change.isLongList { return name + [("left_out", .text("long_list"))] }
            let document = KeyDocument(
                name: change.name, siblings: change.shown, from: 0, now: change.readAt, isWhole: true)
            guard case .object(let all)? = try? document.json else { return name + [("left_out", .text("unreadable"))] }
            return all
        }
    }
}
