/// An object whose state is used only on the gateway's event loop, which has the servers' pipes.
/// Clients' connections are on all loops. Other threads may pass a reference on, which is why such
/// classes are `@unchecked Sendable`.
protocol LoopBound: AnyObject, Sendable {}
