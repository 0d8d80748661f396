/// The error replies of AWS services that may be temporary. They include all that botocore's standard and legacy modes
/// retry, except for expired credentials, which are renewed instead.
enum RetryRule {
    private static let throttlingCodes: Set<String> = [
        "BandwidthLimitExceeded", "EC2ThrottledException", "KMS.ThrottlingException", "LimitExceededException",
        "ProvisionedThroughputExceededException", "RequestLimitExceeded", "RequestThrottled",
        "RequestThrottledException", "SlowDown", "ThrottledException", "Throttling", "ThrottlingException",
        "TooManyRequestsException", "TransactionInProgressException",
    ]
    private static let faultCodes: Set<String> = [
        "BadDigest", "IDPCommunicationError", "IncompleteBody", "InternalError", "OperationAborted",
        "PriorRequestNotComplete", "RequestTimeout", "RequestTimeoutException", "ServiceUnavailable",
        "XAmzContentSHA256Mismatch",
    ]

    static func isTransient(status: UInt, code: String) -> Bool {
        let isServerError = (500...599).contains(status) && status != 501 && status != 505
        if isServerError || status == 408 || status == 429 { return true }
        return self.throttlingCodes.contains(code) || self.faultCodes.contains(code)
    }
}
