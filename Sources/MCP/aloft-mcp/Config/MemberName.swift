/// Compares the names of members however a client spells them.
enum MemberName {
  /// Without its case and separators.
  static func plain(_ key: String) -> String { key.lowercased().filter { $0 != "_" && $0 != "-" } }
}
