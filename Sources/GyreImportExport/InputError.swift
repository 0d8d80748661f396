/// An I/O error with a human-readable description.
package protocol InputOutputError: Error, CustomStringConvertible {}

/// A failure to read input.
package struct InputError: InputOutputError {
    package let description: String

    package init(_ description: String) { self.description = description }
}
