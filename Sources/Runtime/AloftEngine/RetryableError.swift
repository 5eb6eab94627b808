/// An error that can say whether a later attempt may succeed.
///
/// The HTTP router answers such an error with 503. The protocol is declared in this module because
/// the router and the session clients don't import each other.
package protocol RetryableError: Error {
  var isRetryable: Bool { get }
}
