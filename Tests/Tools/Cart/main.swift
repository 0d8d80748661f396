import GyreClient

typealias Cart = Set<String>

var options = ClientOptions()
options.timeout = .seconds(10)
let client = try GyreClient(nodes: [CommandLine.arguments[1]], options: options)

func merge(_ one: Cart, _ other: Cart) -> Cart { one.union(other) }

@MainActor func add(_ item: String, meanwhile: () async throws -> Void = {}) async throws {
    try await client.update(bucket: "carts", key: "ada", as: Cart.self, merge: merge) { cart in
        try await meanwhile()
        return (cart ?? []).union([item])
    }
}

@MainActor func show() async throws {
    let carts = try await client.get(bucket: "carts", key: "ada").values(as: Cart.self)
    print("siblings: \(carts.count), cart:", carts.reduce([], merge).sorted().joined(separator: " "))
}

try await add("apples")

// The laptop adds milk after the phone has read the cart, and before the phone writes it.
try await add("pears") { try await add("milk") }
try await show()

// The next update merges the siblings and replaces them.
try await add("bread")
try await show()

await client.close()
