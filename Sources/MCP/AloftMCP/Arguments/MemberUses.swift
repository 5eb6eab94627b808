/// The members of JSON objects that a `Decodable` type knows, as its decoding shows them.
/// `Decodable` itself drops the others, so a tool would run without a misspelt `dryRun`.
final class MemberUses {
  /// One look of a type at an object.
  final class Use {
    fileprivate let object: JSONText
    fileprivate let path: [any CodingKey]
    /// Nil if the type has taken the object whole, or has asked for no keys.
    fileprivate let keys: (any CodingKey.Type)?
    fileprivate let isWhole: Bool
    /// The names that the type has asked for.
    var asked: Set<String> = []

    fileprivate init(
      _ object: JSONText, _ path: [any CodingKey], _ keys: (any CodingKey.Type)?, isWhole: Bool
    ) {
      (self.object, self.path, self.keys, self.isWhole) = (object, path, keys, isWhole)
    }

    /// A type whose keys are a fixed set knows them all, also those that it hasn't needed.
    fileprivate func knows(_ name: String) -> Bool {
      if isWhole || asked.contains(name) { return true }
      return keys?.init(stringValue: name) != nil && keys?.init(stringValue: "\0") == nil
    }

    fileprivate var names: [String] {
      func cases<Key: CodingKey>(of type: Key.Type) -> [String]? {
        enumerationCases(of: type)?.map(\.stringValue)
      }
      return keys.flatMap { cases(of: $0) } ?? asked.sorted()
    }
  }

  /// Set while the arguments of a tool with ``ToolOptions/ignoresUnknownArguments`` are read.
  static let dropsUnknown: TaskLocal<Bool> = TaskLocal(wrappedValue: false)

  private var uses: [Use] = []

  /// To be passed to ``forget(since:)``.
  var count: Int { uses.count }

  @discardableResult
  func note(
    _ object: JSONText, at path: [any CodingKey], keys: (any CodingKey.Type)? = nil,
    isWhole: Bool = false
  ) -> Use {
    let use = Use(object, path, keys, isWhole: isWhole)
    uses.append(use)
    return use
  }

  /// Undoes an attempt that has failed, after which an initializer may try another form.
  func forget(since count: Int) { uses.removeLast(uses.count - count) }

  /// Throws for the first object that has members which none of its uses knows.
  func check() throws(ArgumentError) {
    let byObject: [Int: [Use]] = Dictionary(grouping: uses) { $0.object.range.lowerBound }
    for use in uses {
      guard let all: [Use] = byObject[use.object.range.lowerBound], all.first === use else {
        continue
      }
      let unknown: [String] = use.object.members.map(\.name).filter { name in
        !all.contains { $0.knows(name) }
      }
      if unknown.isEmpty { continue }
      if Self.dropsUnknown.get() { return }
      let faults: [String] = ArgumentList.faults(
        unknown: unknown.map { PathKey.place(use.path + [PathKey(stringValue: $0)]) },
        known: all.flatMap(\.names))
      throw ArgumentError(faults.joined(separator: "; "))
    }
  }
}
