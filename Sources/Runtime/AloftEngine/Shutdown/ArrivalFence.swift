/// Finds out when all has arrived at a loop that any thread had sent there before.
///
/// One job takes each way that messages can take, behind those that are under way.
final class ArrivalFence: @unchecked Sendable {
  // @unchecked: other threads only carry it; it is used on its loop.
  private var jobsLeft: Int = 1
  private let body: () -> Void

  private init(_ body: @escaping () -> Void) { self.body = body }

  /// On the loop: calls `body` there at that time, unless the loop ends before.
  static func pass(on loop: EventLoop, _ body: @escaping () -> Void) {
    let fence = ArrivalFence(body)
    for sibling in loop.siblings where sibling !== loop {
      fence.jobsLeft += 1
      sibling.executeSurely { loop.executeUnrefused { fence.jobArrived() } }
    }
    loop.transport.sendShared(JobBox.makeItem { fence.jobArrived() })
  }

  private func jobArrived() {
    jobsLeft -= 1
    if jobsLeft == 0 { body() }
  }
}
