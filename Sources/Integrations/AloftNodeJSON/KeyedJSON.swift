internal import AloftJSONCodec
internal import AloftNode

extension SessionFailure {
  /// A key refuses other bytes. If equal values of the type have other JSON than `json`, the
  /// refusal also names the property that causes this.
  func explained(by json: [UInt8], of type: any Encodable.Type) -> SessionFailure {
    guard code == .exists, let list = UnstableList(in: json, of: type) else { return self }
    return SessionFailure(code, "\(description). The values may be equal, but \(list)")
  }
}
