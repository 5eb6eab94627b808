/// An error of the user, as a sentence that says what to do. It is printed without the usage text.
struct UserError: Error, Hashable, CustomStringConvertible {
  let description: String
  init(_ description: String) { self.description = description }
}
