#if ServiceLifecycle
    public import ServiceLifecycle

    /// With the `ServiceLifecycle` trait, a client can be added directly to a `ServiceGroup`.
    extension GyreClient: Service {}
#endif

extension GyreClient {
    /// Waits until the task is cancelled, its `ServiceGroup` shuts down, or `close()` is called. Then closes the
    /// client.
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
