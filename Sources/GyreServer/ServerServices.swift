import NIOCore
package import ServiceLifecycle

/// The storage threads as a service. It stops last, because requests in flight need it.
struct StorageService: Service {
    let server: GyreServer

    func run() async throws {
        try await gracefulShutdown()
        await self.server.close()
    }
}

/// The node and its listeners as a service. A graceful shutdown drains it, and a disk failure ends it with an error.
struct NodeService: Service {
    let server: GyreServer

    func run() async throws {
        try await withTaskCancellationHandler {
            try await withGracefulShutdownHandler {
                try await self.server.waitUntilStopped()
            } onGracefulShutdown: {
                self.server.beginStop()
            }
        } onCancel: {
            self.server.beginStop()
        }
    }
}

/// Delays a graceful shutdown until Redis Cluster clients have been redirected. It stops first.
struct SlotHandoverService: Service {
    let server: GyreServer

    func run() async throws {
        try await gracefulShutdown()
        await self.server.handOverSlots()
    }
}

extension GyreServer {
    /// The services of a running server, in start order. They stop in reverse order.
    ///
    /// `listeners` stop before the node, so that it can still answer their pending requests.
    package func services(listeners: [any Service]) -> [any Service] {
        [StorageService(server: self), NodeService(server: self)] + listeners + [SlotHandoverService(server: self)]
    }
}
