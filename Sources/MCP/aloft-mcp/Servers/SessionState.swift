/// Knows which process may keep state of one session at one server, so that no tool runs in another
/// process before the client has been told of the loss.
final class SessionState: LoopBound, @unchecked Sendable {
  /// The calls that wait until the cluster has recorded the session's use of the server.
  var waiting: [Call]?
  private(set) var isRecorded: Bool = false
  /// The losses of which the client has been told.
  private(set) var lossCount: Int = 0
  /// The last process that has served a tool. It is nil, too, when that is gone.
  private weak var holder: (any ServerTransport)?
  private var hasHolder: Bool = false
  /// A process other than the holder has served a tool.
  private var isLost: Bool = false
  private var isTelling: Bool = false

  /// What a model is told in place of a call's result.
  static func notice(isRetry: Bool) -> String {
    "the server has restarted and has forgotten its state, so this call was not run"
      + (isRetry ? " again" : "")
      + ". Repeat any earlier calls that it depends on, and then this one."
  }

  /// - Parameter isLost: the session has called the server's tools at a former home.
  func recorded(isLost: Bool) {
    isRecorded = true
    if isLost { self.isLost = true }
  }

  func served(by process: any ServerTransport) {
    guard holder !== process, process.canKeepState else { return }
    if hasHolder { isLost = true }
    (holder, hasHolder) = (process, true)
  }

  /// Whether a tool may run in this process. If not, its call must get the notice.
  func admits(_ call: Call, to process: (any ServerTransport)?, _ gateway: Gateway) -> Bool {
    // Its client has sent it before the notice.
    if call.lossCount != lossCount || isTelling { return false }
    let isHolderLost: Bool = hasHolder && holder !== process
    guard isHolderLost || isLost && process?.canKeepState == true else { return true }
    (holder, hasHolder, isLost, isTelling) = (nil, false, false, true)
    // Behind the calls that have arrived, and ahead of any that the notice causes.
    gateway.onLoop { [self] in (lossCount, isTelling) = (lossCount + 1, false) }
    return false
  }
}
