extension ClientRequest {
    /// Whether this is a put with `PutRequest.skipsClientLimits`.
    package var skipsClientLimits: Bool {
        if case .write(.put(let put)) = self { put.skipsClientLimits } else { false }
    }

    /// The form of this request for a node before `FormatVersion.safeguards`, which applies the limits for clients to every put.
    package var withClientLimits: ClientRequest {
        guard case .write(.put(var put)) = self else { return self }
        put.skipsClientLimits = false
        return .put(put)
    }
}
