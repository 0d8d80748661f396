import Dispatch
import GyreBase
import Synchronization
import Testing

@testable import GyreS3

/// None of these tests opens a connection. The integration tests cover the sources themselves.
@Suite struct CredentialTests {
    private final class CountingSource: CredentialSource {
        let name = "the test"
        let fetches = Mutex(0)

        func fetch() -> Credentials {
            let number = self.fetches.withLock { fetches in
                fetches += 1
                return fetches
            }
            let names = (key: "key", secret: "secret", token: "token")
            guard let credentials = try? Credentials(["key": "\(number)", "secret": "secret"], names: names) else {
                preconditionFailure("the keys are valid")
            }
            return credentials
        }
    }

    @Test func threadsShareOneFetchAndOneRenewal() throws {
        let source = CountingSource()
        let cache = CredentialCache(source: source)
        DispatchQueue.concurrentPerform(iterations: 50) { _ in _ = try? cache.current() }
        let first = try cache.current()
        DispatchQueue.concurrentPerform(iterations: 50) { _ in _ = try? cache.replace(first) }
        let fetches = source.fetches.withLock { $0 }
        #expect(fetches == 2)
    }

    @Test(arguments: [(3_600, 2_700), (600, 300), (1, 1), (-60, 30)])
    func aRefreshIsNeitherLateNorConstant(lifeSeconds: Int, pauseSeconds: Int) {
        func time(_ seconds: Int) -> WallTime { WallTime(milliseconds: UInt64(1_000 + seconds) * 1_000) }
        #expect(CredentialCache.refreshTime(expiry: time(lifeSeconds), now: time(0)) == time(pauseSeconds))
    }

    @Test func aContainerAgentWithoutTLSMustBeLocal() throws {
        func permits(_ url: String) throws -> Bool { ContainerRole.permits(try Endpoint.parse(url, name: "URL")) }
        for url in ["http://127.8.0.1:1", "http://[::1]", "http://localhost", "https://agent.invalid"] {
            #expect(try permits(url))
        }
        for url in ["http://agent.invalid", "http://127.0.0.1.invalid", "http://192.0.2.1"] {
            #expect(try !permits(url))
        }
    }

    @Test func aRelativeURICannotChangeTheHost() throws {
        let configuration = try AWSConfiguration(environment: ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": ".invalid/"])
        let error = try #require(failure { try ContainerRole(configuration) })
        #expect(error.description.contains("must start with a slash"))
    }

    @Test func amazonHasOneEndpointName() throws {
        func name(_ url: String) throws -> String? {
            try S3Settings.endpointName(environment: ["AWS_ENDPOINT_URL": url])
        }
        #expect(try name("") == nil)
        #expect(try name("https://s3.eu-west-1.amazonaws.com") == "https://s3.amazonaws.com")
        #expect(try name("HTTP://Localhost:80/") == "http://localhost")
    }
}
