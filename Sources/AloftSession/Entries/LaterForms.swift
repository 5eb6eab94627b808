internal import AloftMembership

/// The byte that follows the limits of a create, if its shape announces one.
enum CreateTraits {
  static let firm: UInt8 = 1
  // From the fifth form on.
  static let strictKeys: UInt8 = 2
  /// A topic under an ID of its own. The age of its history follows, in 4 bytes.
  static let topic: UInt8 = 4
  static let all: UInt8 = firm | strictKeys | topic
}

extension SessionOperationKind {
  var formNeeded: UInt8 {
    if rawValue > Self.publishAll.rawValue { return EntryForm.fifth }
    return rawValue > Self.remove.rawValue ? EntryForm.fourth : EntryForm.first
  }
}

extension SessionOperation {
  /// It can be stored only once all members read this ``EntryForm``.
  package var formNeeded: UInt8 {
    switch self {
    case .create(let options, _, _): options.formNeeded
    case .encoded: EntryForm.fifth
    default: kind.formNeeded
    }
  }
}

extension OperationHead {
  func formNeeded(_ body: UnsafeRawBufferPointer) -> UInt8 {
    if hasCallersKey { return EntryForm.fifth }
    var form: UInt8 = max(kind.formNeeded, sequence.isSet ? EntryForm.fourth : EntryForm.first)
    if kind == .create, let create = try? unsafe CreateBody(body) {
      form = max(form, create.topicAgeSeconds == nil ? create.options.formNeeded : EntryForm.fifth)
    }
    return form
  }
}

extension SessionOptions {
  var hasFirmLifetime: Bool { isLifetimeFirm && lifetimeMs != 0 }

  fileprivate var formNeeded: UInt8 {
    hasStrictKeys ? EntryForm.fifth : hasFirmLifetime ? EntryForm.fourth : EntryForm.first
  }
}
