import AloftNode
import Hummingbird

/// Answers 503 with `Retry-After` when the cluster is busy or can't serve a session at present.
/// Add it before the routes and the middleware that use the driver.
///
/// ```swift
/// router.add(middleware: RetryAfterMiddleware())
/// ```
public struct RetryAfterMiddleware<Context: RequestContext>: RouterMiddleware {
  private let seconds: UInt32

  /// - Parameter seconds: how long clients should wait.
  public init(seconds: UInt32 = 1) { self.seconds = seconds }

  /// Passes the request on, and any error that a later attempt would meet again.
  public func handle(
    _ request: Request, context: Context, next: (Request, Context) async throws -> Response
  ) async throws -> Response {
    let passing: [SessionFailure.Code] = [.busy, .notAccepting, .uncertain, .weaker]
    do {
      return try await next(request, context)
    } catch let failure as SessionFailure where passing.contains(failure.code) {
      return Response(status: .serviceUnavailable, headers: [.retryAfter: String(seconds)])
    }
  }
}
