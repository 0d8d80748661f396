import GyreBase
import GyreExecutor
import NIOCore

/// `CONFIG SET`. It accepts only parameters that have an effect in Gyre.
enum Configuration {
    private enum Parameter: String, CaseIterable {
        case notifications = "notify-keyspace-events"
        case slowLogThreshold = "slowlog-log-slower-than"
        case slowLogLength = "slowlog-max-len"
        case trackingKeys = "tracking-table-max-keys"
    }

    private static let parametersMax = 64

    /// Changes all of the parameters, or none if one of them is refused.
    static func set(_ arguments: Arguments, _ client: Client) throws {
        guard arguments.count % 2 == 0 else { throw ReplyError.syntax }
        guard arguments.count / 2 - 1 <= Self.parametersMax else {
            throw ReplyError("ERR CONFIG SET accepts at most \(Self.parametersMax) parameters")
        }
        let positions = Array(stride(from: 2, to: arguments.count, by: 2))
        let names = positions.map { arguments.shown($0, 64).lowercased() }
        for (index, name) in names.enumerated() where names[..<index].contains(name) {
            throw Self.refusal(name, "duplicate parameter")
        }
        var changes: [() -> Void] = []
        for (name, position) in zip(names, positions) {
            guard let parameter = Parameter(rawValue: name) else {
                let known = Parameter.allCases.map(\.rawValue).joined(separator: ", ")
                throw Self.refusal(
                    name,
                    "the parameter is unknown or immutable in Gyre. These can be set: \(known). "
                        + "For Gyre's own settings, see 'gyre settings --help' and 'gyre serve --help'")
            }
            changes.append(try Self.prepare(parameter, arguments, valueAt: position + 1, client))
        }
        for change in changes { change() }
    }

    /// Checks a value, and returns the change that applies it.
    private static func prepare(
        _ parameter: Parameter, _ arguments: Arguments, valueAt position: Int, _ client: Client
    ) throws -> () -> Void {
        let service = client.service
        // Libraries turn notifications on by themselves, so that does not require `admin`.
        guard parameter == .notifications || (client.user.rights()?.isAdmin ?? true) else {
            throw ReplyError("NOPERM only an administrator can set \(parameter.rawValue)")
        }
        func number(in range: ClosedRange<Int64>) throws -> Int64 {
            if let number = try? arguments.integer(position), range.contains(number) { return number }
            throw Self.refusal(
                parameter.rawValue, "argument must be between \(range.lowerBound) and \(range.upperBound) inclusive")
        }
        switch parameter {
        case .notifications:
            let setting = try service.nextNotificationSetting(arguments[position])
            return { service.configureNotifications(setting) }
        case .slowLogThreshold:
            let microseconds = try number(in: -1...Int64.max)
            return { service.slowLog.thresholdMicroseconds = microseconds }
        case .slowLogLength:
            let count = try number(in: 0...Int64(SlowLog.lengthLimit))
            return { service.slowLog.lengthMax = Int(count) }
        case .trackingKeys:
            let count = try number(in: 0...Int64.max)
            return {
                service.tracking.table.keysMax = Int(clamping: count)
                service.tracking.enforceLimits()
            }
        }
    }

    private static func refusal(_ name: String, _ reason: String) -> ReplyError {
        ReplyError("ERR CONFIG SET failed (possibly related to argument '\(name)') - \(reason)")
    }
}
