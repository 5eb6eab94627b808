/// The names in a claim such as `groups`, in the forms that issuers give them.
package struct ClaimValue: Decodable {
  /// One group, role or other text.
  package struct Name {
    package let text: String
    /// What the issuer may mean instead: its display name, or the parts of a list in one string.
    package var aliases: [String] = []
  }

  /// A string, a whole number, or an object of SCIM (RFC 7643, section 2.4).
  private struct Element: Decodable {
    let name: Name?

    init(from decoder: any Decoder) {
      let object = JOSEObject(from: decoder)
      let text: String? =
        (try? String(from: decoder)) ?? (try? Int(from: decoder)).map { String($0) }
        ?? object.string("value")
      name = text.map { Name(text: $0, aliases: object.string("display").map { [$0] } ?? []) }
    }
  }

  /// Nil if the claim, or an element of it, has another form.
  let names: [Name]?

  package init(from decoder: any Decoder) {
    if let text = try? String(from: decoder) {
      let parts: [String] = text.split(whereSeparator: " ,;[]\"".contains).map(String.init)
      names = [Name(text: text, aliases: parts)]
      return
    }
    let elements: [Element] =
      (try? [Element?](from: decoder))?.compactMap { $0 } ?? [Element(from: decoder)]
    let readable: [Name] = elements.compactMap(\.name)
    names = readable.count == elements.count ? readable : nil
  }
}
