package import AloftAtomics

extension AloftError {
  /// - Parameter holder: the target that the error is about, or the present owner of the name.
  package init(_ code: Code, holder: Target?, _ message: String) {
    self.init(code, detail: holder?.word ?? 0, message)
  }

  /// With `nameTaken` and `notOwner`: the present owner of the name.
  package var holderTarget: Target? { detail == 0 ? nil : Target(word: detail) }
}

extension Target: CustomStringConvertible {
  public var description: String {
    switch kind {
    case .mailbox, .connection:
      "\(kind) \(slot) of loop \(loop ?? 0), generation \(generation)"
    case .word: "word \(rawValue)"
    case .record: "record"
    }
  }
}
