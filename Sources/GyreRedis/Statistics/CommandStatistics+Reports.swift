import GyreBase

/// The statistics in the formats of Redis, which monitoring tools parse.
extension CommandStatistics {
    /// The lines of `INFO commandstats`.
    public var commandLines: [String] {
        zip(CommandRow.names, self.rows).compactMap { name, figures in
            let calls = figures.latencies.count
            guard calls > 0 || figures.rejected > 0 else { return nil }
            let total = figures.latencies.sumMicroseconds
            let divisor = max(1, calls)
            let hundredths = total % divisor &* 100 / divisor
            let mean = "\(total / divisor).\(hundredths / 10)\(hundredths % 10)"
            return "cmdstat_\(name):calls=\(calls),usec=\(total),usec_per_call=\(mean),"
                + "rejected_calls=\(figures.rejected),failed_calls=\(figures.failed)"
        }
    }

    /// The lines of `INFO latencystats`.
    public var latencyLines: [String] {
        zip(CommandRow.names, self.rows).compactMap { name, figures in
            guard figures.latencies.count > 0 else { return nil }
            func quantile(_ perMille: UInt64) -> String {
                "\(figures.latencies.quantileMicroseconds(perMille: perMille)).000"
            }
            return "latency_percentiles_usec_\(name):p50=\(quantile(500)),p99=\(quantile(990)),p99.9=\(quantile(999))"
        }
    }

    /// The lines of `INFO errorstats`.
    public var errorLines: [String] { self.errors.map { "errorstat_\($0.code):count=\($0.count)" } }

    /// `LATENCY HISTOGRAM [command …]`. The name of a command includes its subcommands.
    func histograms(_ arguments: Arguments) -> Reply {
        let wanted = Set((2..<arguments.count).map { arguments.shown($0, 64).lowercased() })
        var histograms: [(Reply, Reply)] = []
        for (name, figures) in zip(CommandRow.names, self.rows) where figures.latencies.count > 0 {
            let parent = String(name.prefix { $0 != "|" })
            guard wanted.isEmpty || wanted.contains(name) || wanted.contains(parent) else { continue }
            histograms.append((.text(name), Self.histogram(figures.latencies)))
        }
        return .map(histograms)
    }

    /// Formats one histogram. The counts are cumulative, and empty buckets are left out.
    private static func histogram(_ latencies: LatencyHistogram) -> Reply {
        var buckets: [(Reply, Reply)] = []
        var total: UInt64 = 0
        for (exponent, count) in latencies.powers.counts.enumerated() where count > 0 {
            total &+= count
            buckets.append((.count(UInt64(1) << exponent), .count(total)))
        }
        return .map([(.text("calls"), .count(latencies.count)), (.text("histogram_usec"), .map(buckets))])
    }
}
