import NIOCore

/// The channels on which Redis Sentinel and Valkey Sentinel announce events.
///
/// Client libraries act on these messages: they send their password to the announced address, or drop a connection. In
/// Gyre, Sentinel and data share a port, so no client may publish on these channels. Other names that begin with `+` or
/// `-`, such as telephone numbers, are ordinary channels.
enum SentinelChannels {
    /// The only Sentinel channel on which Gyre publishes.
    static let switchMaster = ByteBuffer(string: "+switch-master")

    private static let events = """
        switch-master reboot sdown odown sentinel slave monitor set tilt role-change reset-master new-epoch
        dup-sentinel sentinel-address-switch sentinel-address-update sentinel-invalid-addr config-update-from
        redirect-to-master convert-to-slave fix-slave-config try-failover vote-for-leader elected-leader
        selected-slave promoted-slave no-good-slave slave-reconf-sent slave-reconf-sent-be slave-reconf-sent-timeout
        slave-reconf-inprog slave-reconf-done failover-detected failover-end failover-end-for-timeout
        failover-state-select-slave failover-state-send-slaveof-noone failover-state-wait-promotion
        failover-state-reconf-slaves failover-abort-no-good-slave failover-abort-not-elected
        failover-abort-slave-timeout replica replica-reconf-done convert-to-replica
        """.split(whereSeparator: \.isWhitespace)

    /// Sentinel's documentation lists these without a sign, and libraries listen for that spelling too.
    private static let unsigned = [
        "switch-master", "failover-end", "failover-end-for-timeout", "fix-slave-config",
    ]

    private static let all: Set<ByteBuffer> = {
        let signed: [String] = Self.events.flatMap { ["+\($0)", "-\($0)"] }
        return Set((signed + Self.unsigned).map { ByteBuffer(string: $0) })
    }()

    private static let bytesMax = Self.all.map(\.readableBytes).max() ?? 0

    /// Whether `channel` is a Sentinel channel.
    static func contains(_ channel: ByteBuffer) -> Bool {
        channel.readableBytes <= Self.bytesMax && Self.all.contains(channel)
    }
}
