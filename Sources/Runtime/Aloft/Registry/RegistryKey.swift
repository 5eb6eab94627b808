internal import AloftAtomics
public import AloftEngine
internal import AloftRegistry

/// A key of the registry: a name (`String`, `StaticString`, `Registry.Name`) or a number (`UInt64`,
/// `UInt128`).
public protocol RegistryKey {
  /// For Aloft's own use: calls `body` with the key in the registry's form.
  /// - Throws: `nameEmpty`, `nameTooLong`, and errors of `body`.
  func withKey<Value>(
    _ body: (Registry.HashedKey) throws(AloftError) -> Value
  ) throws(AloftError) -> Value
}

extension Registry {
  /// A key with its hash, valid during a call.
  public struct HashedKey {
    let key: DirectoryKey
  }

  /// A name with its hash, for repeated use.
  ///
  /// ```swift
  /// let orders = try Registry.Name("orders")
  /// registry.send(message, to: orders)
  /// ```
  public typealias Name = HashedName
}

extension Registry.Name: RegistryKey {
  public func withKey<Value>(
    _ body: (Registry.HashedKey) throws(AloftError) -> Value
  ) throws(AloftError) -> Value {
    try withKey { (key: NameKey) throws(AloftError) in
      try body(Registry.HashedKey(key: .name(key)))
    }
  }
}

extension String: RegistryKey {
  public func withKey<Value>(
    _ body: (Registry.HashedKey) throws(AloftError) -> Value
  ) throws(AloftError) -> Value {
    unsafe try utf8.span.withUnsafeBytes { bytes throws(AloftError) in
      unsafe try body(.init(bytes))
    }
  }
}

extension StaticString: RegistryKey {
  public func withKey<Value>(
    _ body: (Registry.HashedKey) throws(AloftError) -> Value
  ) throws(AloftError) -> Value {
    unsafe try body(.init(bytes))
  }

  var bytes: UnsafeRawBufferPointer {
    // A single scalar has no memory of its own and is no name to be looked up this way.
    unsafe UnsafeRawBufferPointer(
      start: hasPointerRepresentation ? utf8Start : nil,
      count: hasPointerRepresentation ? utf8CodeUnitCount : 0)
  }
}

extension UInt64: RegistryKey {
  public func withKey<Value>(
    _ body: (Registry.HashedKey) throws(AloftError) -> Value
  ) throws(AloftError) -> Value {
    try body(Registry.HashedKey(key: .id(self)))
  }
}

extension UInt128: RegistryKey {
  public func withKey<Value>(
    _ body: (Registry.HashedKey) throws(AloftError) -> Value
  ) throws(AloftError) -> Value {
    try body(Registry.HashedKey(key: .wideID(WideID(self))))
  }
}

extension Registry.HashedKey {
  init(_ bytes: UnsafeRawBufferPointer) throws(AloftError) {
    guard Registry.Name.lengths ~= bytes.count else {
      throw Names.lengthError(bytes.count)
    }
    key = .name(unsafe NameKey(bytes, hash: Names.hash(bytes)))
  }
}

extension AloftError {
  /// With `nameTaken` and `notOwner`: the present owner of the name.
  public var holder: Registry.Target? { holderTarget.flatMap { Registry.Target($0) } }
}
