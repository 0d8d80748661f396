import GyreClient

// Usage: update-load BUCKET NAME ADDRESS...
//
// Adds the items NAME-0, NAME-1 and so on to the set in the key "cart", one for each line on standard input. After each update it
// prints "ok", "unknown" or "failed" to standard output, followed by the item.

let bucket = CommandLine.arguments[1]
let name = CommandLine.arguments[2]
var options = ClientOptions()
options.timeout = .seconds(10)
let client = try GyreClient(nodes: Array(CommandLine.arguments[3...]), options: options)

func merge(_ one: Set<String>, _ other: Set<String>) -> Set<String> { one.union(other) }

var count = 0
while readLine() != nil {
    let item = "\(name)-\(count)"
    count += 1
    do {
        try await client.update(bucket: bucket, key: "cart", as: Set<String>.self, merge: merge) { cart in
            (cart ?? []).union([item])
        }
        print("ok", item)
    } catch let error as GyreError {
        print(error.mayHaveHappened ? "unknown" : "failed", item, error)
    }
}
await client.close()
