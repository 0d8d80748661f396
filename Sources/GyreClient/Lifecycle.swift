#if ServiceLifecycle
    public import ServiceLifecycle

    /// With the trait `ServiceLifecycle` a `ServiceGroup` takes a client as it is.
    extension GyreClient: Service {}
#endif

extension GyreClient {
    /// Keeps the client open until the task is cancelled, its `ServiceGroup` shuts down, or somebody calls `close()`; closes it then.
    public func run() async {
        #if ServiceLifecycle
            await withGracefulShutdownHandler {
                for await _ in self.lifetime.stream {}
            } onGracefulShutdown: {
                self.lifetime.continuation.finish()
            }
        #else
            for await _ in self.lifetime.stream {}
        #endif
        await self.close()
    }
}
