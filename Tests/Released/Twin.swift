// Two versions of a module, by which swift_api.py shows what it sees. Each name that begins with
// "broken" has a change that breaks its users' code; all other changes are harmless.

public struct Fault: Error {}

#if BEFORE
  public struct BrokenType {}
  public struct BrokenConformance: Hashable {}

  public struct Functions {
    public func brokenRemoved() {}
    public func brokenHidden() {}
    public func brokenLabel(to: Int) {}
    public func brokenParameter(_ count: Int) {}
    public func brokenResult() -> Int { 0 }
    public func brokenAdded(a: Int) {}
    public func brokenDefault(a: Int = 0) {}
    public func brokenOrder(a: Int = 0, b: Int = 0) {}
    public func brokenAsync() {}
    public func brokenThrows() throws(Fault) {}
    public func brokenClosure(_ body: @escaping () -> Void) {}
    public func brokenIsolation() {}
    public func brokenMutating() {}
    public func brokenConstraint<Value>(_ value: Value) {}
    public func brokenOverload(_ value: Int) {}
    public func brokenOverload(_ value: String) {}
    public var brokenSetter = 0

    public init(a: Int) {}
    public func overloaded(a: Int = 0) {}
    public func brokenDefaulted(a: [Int: Int], c: (Int, Int) -> Void) {}
    public func defaultChanged(a: Int = 1 << 2, b: String = ",)") {}
    public func renamedInside(_ a: Int) -> Int { a }
    public let settable = 0
    package func notPublic() {}
  }

  public protocol Handler {
    func brokenWithoutDefault()
    func given()
  }

  extension Handler {
    public func brokenWithoutDefault() {}
  }

  extension Array where Element == Int {
    public func brokenExtension() {}
  }

  public enum Reason { case first }
#else
  public struct BrokenConformance {}

  public struct Functions {
    package func brokenHidden() {}
    public func brokenLabel(at: Int) {}
    public func brokenParameter(_ count: UInt) {}
    public func brokenResult() -> Int? { 0 }
    public func brokenAdded(a: Int, b: Int) {}
    public func brokenDefault(a: Int) {}
    public func brokenOrder(b: Int = 0, a: Int = 0) {}
    public func brokenAsync() async {}
    public func brokenThrows() throws {}
    public func brokenClosure(_ body: @escaping @Sendable () -> Void) {}
    @MainActor public func brokenIsolation() {}
    public mutating func brokenMutating() {}
    public func brokenConstraint<Value: Hashable>(_ value: Value) {}
    public func brokenOverload(_ value: Int) {}
    public package(set) var brokenSetter = 0

    public init(a: Int = 0) {}
    public func overloaded(a: Int = 0) {}
    public func overloaded(a: Int = 0, b: Int = 0) {}
    public func brokenDefaulted(a: [Int: Int], b: Set<Int> = [1, 2], c: (Int, Int) -> Void) {}
    public func defaultChanged(a: Int = 8 >> 1, b: String = "(") {}
    @discardableResult public func renamedInside(_ b: Int) -> Int { b }
    public var settable = 0
    public func added() {}
  }

  public protocol Handler {
    func brokenWithoutDefault()
    func brokenRequirement()
    func given()
    func addedWithDefault()
  }

  extension Handler {
    public func given() {}
    public func addedWithDefault() {}
  }

  extension Array where Element == UInt {
    public func brokenExtension() {}
  }

  public enum Reason { case first, brokenCase }
  public enum AddedEnum { case first }
  public protocol AddedProtocol { func required() }
#endif
