import Glibc
import GyreTLS
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL

/// The failure of one attempt at a request. `S3Client` adds the object and the endpoint to make an `S3Error`.
struct RequestFailure: Error {
    let kind: S3Error.Kind
    let cause: String
    let advice: String
    /// The connection ended before any reply, as it does when the server has just closed it for being idle.
    var isUnanswered = false
    /// The store rejected the credentials in a way that newer ones may remedy.
    var needsNewCredentials = false
    /// Whether the failure is retried even if its kind is not `unreachable`.
    var isRetried = false

    /// Whether another attempt may succeed.
    var isTransient: Bool { self.kind == .unreachable || self.isRetried }

    /// The same failure, marked as worth another attempt.
    var retried: RequestFailure {
        var failure = self
        failure.isRetried = true
        return failure
    }

    func prefixed(with context: String) -> RequestFailure {
        RequestFailure(
            kind: self.kind, cause: "\(context): \(self.cause)", advice: self.advice, isRetried: self.isRetried)
    }

    static func network(_ cause: String) -> RequestFailure {
        RequestFailure(
            kind: .unreachable, cause: cause,
            advice: "check AWS_ENDPOINT_URL, the network, and that the store is running")
    }

    static func notS3(_ cause: String) -> RequestFailure {
        RequestFailure(
            kind: .other, cause: cause,
            advice: "check that AWS_ENDPOINT_URL has the scheme, host and port of the store's S3 API")
    }

    static func tooLarge(_ what: String, bytesMax: Int) -> RequestFailure {
        RequestFailure(
            kind: .other, cause: "\(what) is larger than the limit of \(bytesMax >> 20) MiB",
            advice: "check that the URL names a Gyre backup")
    }

    /// Describes an error of the socket, of TLS or of the HTTP parser.
    static func describing(_ error: any Error) -> RequestFailure {
        if let failure = error as? RequestFailure { return failure }
        if let failure = self.describingTLS(error) { return failure }
        if let error = error as? IOError { return .network(String(cString: strerror(error.errnoCode))) }
        if let error = error as? NIOConnectionError {
            guard let first = error.connectionErrors.first else { return .network("the host name cannot be resolved") }
            return self.describing(first.error)
        }
        if case ChannelError.connectTimeout = error { return .network("the connection timed out") }
        if error is HTTPParserError { return .notS3("the reply is not valid HTTP") }
        // Report only the type, because the text of an unknown error could quote the request's headers.
        return .network("the connection failed (\(type(of: error)))")
    }

    private static func describingTLS(_ error: any Error) -> RequestFailure? {
        if error is NIOSSLExtraError {
            return RequestFailure(
                kind: .settings, cause: "the server's certificate does not match the host name",
                advice: "use a name from the certificate in AWS_ENDPOINT_URL")
        }
        guard let failure = TLSFailure(error) else { return nil }
        guard failure.hasAnswered else { return .network(failure.description) }
        let advice =
            failure.mayBePlain
            ? "check the scheme and the port in AWS_ENDPOINT_URL"
            : "check the server's certificate; if a private CA signed it, set AWS_CA_BUNDLE to that CA's certificate"
        return RequestFailure(kind: .settings, cause: failure.description, advice: advice)
    }
}
