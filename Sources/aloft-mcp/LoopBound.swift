/// An object that is used only on the gateway's event loop, which has the clients' connections and
/// the servers' pipes. Other threads may pass a reference on, which is why such classes are
/// `@unchecked Sendable`.
protocol LoopBound: AnyObject, Sendable {}
