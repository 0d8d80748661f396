/// Stores a large optional value on the heap, so that the enclosing struct is cheap to move and copy. It keeps value
/// semantics, and changes the value in place unless a copy shares it.
@propertyWrapper
struct Indirect<Value: Sendable>: Sendable {
    /// `@unchecked Sendable`: `value` is changed only while there is no other reference to the box.
    private final class Box: @unchecked Sendable {
        var value: Value?

        init(_ value: Value?) { self.value = value }
    }

    private var box: Box?

    init(wrappedValue: Value? = nil) { self.box = wrappedValue.map { Box($0) } }

    var wrappedValue: Value? {
        @inline(__always) get { self.box?.value }
        set {
            if isKnownUniquelyReferenced(&self.box) {
                self.box?.value = newValue
            } else {
                self.box = newValue.map { Box($0) }
            }
        }
        _modify {
            if !isKnownUniquelyReferenced(&self.box) { self.box = Box(self.box?.value) }
            guard let box = self.box else { preconditionFailure("the box was just created") }
            yield &box.value
        }
    }
}
