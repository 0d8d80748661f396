import Foundation
import NIOCore
import Testing

@testable import GyreS3

/// None of these tests opens a connection.
@Suite struct SettingsTests {
    @Test func aLocationIsABucketAndAPrefix() throws {
        let location = try #require(try S3Location("s3://backups//my shop/\u{E9}@%20/"))
        #expect(location.bucket == "backups")
        #expect(location.prefix == "my shop/\u{E9}@%20")
        #expect(location.description == "s3://backups/my shop/\u{E9}@%20")
        #expect(try S3Location("s3://backups/")?.description == "s3://backups")
        #expect(try S3Location("/backups/s3://shop") == nil)
    }

    @Test(arguments: [
        "s3://", "s3:///hunter2", "s3://user:hunter2@backups/shop", "s3://user:hunter2/x@backups/shop",
        "s3://backups/shop?secret=hunter2", "s3://hunter2:3900/backups", "s3://backups/hunter2//b",
        "s3://backups/hunter2/../b", "s3://backups/hunter2\n",
        "s3://backups/" + String(repeating: "hunter2", count: 120),
    ])
    func anInvalidLocationIsRefusedWithoutBeingRepeated(text: String) throws {
        let error = try #require(failure { try S3Location(text) })
        #expect(error.kind == .settings)
        #expect(!error.description.contains("hunter2"))
    }

    @Test func missingCredentialsAreNamed() throws {
        let both = try #require(failure { try S3Settings(environment: [:]) })
        #expect(both.description.contains("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"))
        let one = try #require(failure { try Example.settings(["AWS_SECRET_ACCESS_KEY": ""]) })
        #expect(one.description.contains("set AWS_SECRET_ACCESS_KEY;"))
    }

    @Test(arguments: [
        ("AWS_ENDPOINT_URL", "https://user:hunter2@127.0.0.1"), ("AWS_ENDPOINT_URL", "hunter2:3900"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:hunter2"), ("AWS_ENDPOINT_URL", "http://127.0.0.1:70000"),
        ("AWS_ENDPOINT_URL", "http://"), ("AWS_ENDPOINT_URL", "http://[hunter2]"), ("AWS_ENDPOINT_URL", "http://["),
        ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1/?key=hunter2"), ("AWS_REGION", "hunter2/x"),
        ("AWS_MAX_ATTEMPTS", "0"), ("AWS_MAX_ATTEMPTS", "hunter2"), ("AWS_SECRET_ACCESS_KEY", "hunter2\n"),
        ("AWS_SESSION_TOKEN", "hunter2\r\nx: y"), ("AWS_ACCESS_KEY_ID", "hunter2 "),
    ])
    func anInvalidVariableIsNamedWithoutItsValue(name: String, value: String) throws {
        let error = try #require(failure { try Example.settings([name: value]) })
        #expect(error.kind == .settings)
        #expect(error.description.hasPrefix(name + " "))
        #expect(!error.description.contains("hunter2"))
    }

    @Test func theMoreSpecificVariableWins() throws {
        let settings = try Example.settings([
            "AWS_REGION": "one", "AWS_DEFAULT_REGION": "two", "AWS_ENDPOINT_URL_S3": "http://127.0.0.1:1",
            "AWS_ENDPOINT_URL": "http://127.0.0.1:2",
        ])
        #expect(settings.region == "one")
        #expect(settings.endpoint == "http://127.0.0.1:1")
        #expect(try Example.settings(["AWS_REGION": "", "AWS_DEFAULT_REGION": "two"]).region == "two")
    }

    @Test func onlyAmazonBucketsThatAreDNSLabelsGetTheirOwnHost() throws {
        func address(_ bucket: String, _ variables: [String: String] = [:]) throws -> String {
            try Example.settings(variables).address(ofBucket: bucket).description
        }
        #expect(try address("backups") == "https://backups.s3.us-east-1.amazonaws.com")
        #expect(try address("my.backups") == "https://s3.us-east-1.amazonaws.com/my.backups")
        #expect(try address("Backups") == "https://s3.us-east-1.amazonaws.com/Backups")
        #expect(try address("shop", ["AWS_REGION": "cn-north-1"]) == "https://shop.s3.cn-north-1.amazonaws.com.cn")
        #expect(try address("shop", ["AWS_ENDPOINT_URL": "HTTPS://Localhost:443/s3/"]) == "https://localhost/s3/shop")
        #expect(try address("shop", ["AWS_ENDPOINT_URL": "http://[::1]:3900"]) == "http://[::1]:3900/shop")
    }

    @Test(arguments: [
        ("store.invalid", "", false), ("store.invalid", "*", true), ("store.invalid", "a.test, .INVALID", true),
        ("store.invalid", "*.invalid", true), ("store.invalid", "ore.invalid", false),
        ("store.invalid", "store.invalid:443", true), ("store.invalid", "store.invalid:80", false),
        ("127.0.0.1", "127.0.0.0/9", true), ("127.128.0.1", "127.0.0.0/9", false), ("127.0.0.1", "::/0", false),
        ("[::1]", "::1", true), ("[::1]", "[::1]:443", true), ("[::1]", "::/127", true), ("[::1]", "::/999", false),
    ])
    func aProxyAppliesUnlessTheHostIsExcepted(host: String, exceptions: String, isDirect: Bool) throws {
        let endpoint = try Endpoint.parse("https://\(host)", name: "URL")
        let proxy = ProxySettings(["https_proxy": "http://127.0.0.1:1", "NO_PROXY": exceptions])
        #expect((failure { try proxy.requireDirectAccess(to: endpoint) } == nil) == isDirect)
    }

    @Test func theProfileSelectsTheAddress() throws {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("gyre-\(UUID())").path
        defer { try? FileManager.default.removeItem(atPath: file) }
        func address(_ settings: String) throws -> String {
            try "[default]\n\(settings)".write(toFile: file, atomically: false, encoding: .utf8)
            return try Example.settings(["AWS_CONFIG_FILE": file]).address(ofBucket: "shop").description
        }
        let custom = "endpoint_url = https://store.invalid\n"
        #expect(try address(custom) == "https://store.invalid/shop")
        #expect(try address(custom + "s3 =\n  addressing_style = virtual") == "https://shop.store.invalid")
        #expect(try address("s3 =\n  addressing_style = path") == "https://s3.us-east-1.amazonaws.com/shop")
        #expect(try address(custom + "ignore_configured_endpoint_urls = true") == address(""))
        for setting in ["use_fips_endpoint = true", "s3 =\n  use_accelerate_endpoint = true", "s3 =\n  " + custom] {
            #expect(failure { try address(setting) }?.description.contains("set AWS_ENDPOINT_URL_S3") == true)
        }
    }

    @Test func printedSettingsHaveNoCredentials() throws {
        let settings = try Example.settings(["AWS_SESSION_TOKEN": Example.token])
        var text = "\(settings) \(String(reflecting: settings))"
        dump(settings, to: &text)
        for credential in [Example.accessKey, Example.secret, Example.token] { #expect(!text.contains(credential)) }
    }

    @Test func anUnreadableCABundleIsRefusedAtOnce() throws {
        let variables = ["AWS_ENDPOINT_URL": "https://127.0.0.1:1", "AWS_CA_BUNDLE": "/dev/null"]
        let error = try #require(failure { try S3Client(bucket: "backups", settings: Example.settings(variables)) })
        #expect(error.description == "cannot use AWS_CA_BUNDLE: /dev/null contains no certificate in PEM format")
    }

    @Test func backoffDoublesUpToItsCapAndVaries() {
        let backoff = Backoff(first: .milliseconds(500), cap: .seconds(20))
        var random = SystemRandomNumberGenerator()
        let limits: [Int: TimeAmount] = [1: .milliseconds(500), 2: .seconds(1), 6: .seconds(16), 100: .seconds(20)]
        for (attempt, limit) in limits {
            let delays = (0..<50).map { _ in backoff.delay(after: attempt, using: &random).nanoseconds }
            let allowed = (limit.nanoseconds / 2)...limit.nanoseconds
            let areAllowed = delays.allSatisfy { allowed.contains($0) }
            #expect(areAllowed)
            #expect(Set(delays).count > 1)
        }
    }
}
