extension HTTPFields: CustomReflectable {
  /// Printed or dumped fields show only their names, because any value may be a credential.
  public var customMirror: Mirror {
    Mirror(self, children: ["names": map(\.name)], displayStyle: .struct)
  }
}
