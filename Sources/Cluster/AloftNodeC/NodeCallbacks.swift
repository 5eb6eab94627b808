import AloftC
import AloftClientCore
import AloftCluster
import AloftEngine
import AloftLinks
import AloftMembership
import CAloft

/// The application's callbacks and their context.
struct NodeCallbacks: Sendable {
  private let app: Callbacks<aloft_node_callbacks>

  init(
    _ source: UnsafePointer<aloft_node_callbacks>?, _ context: UnsafeMutableRawPointer?
  ) throws(AloftError) {
    app = unsafe try Callbacks(source, aloft_node_callbacks(), context, mayBeNull: true)
  }

  func event(_ node: OpaquePointer, _ event: NodeEvent) {
    guard let callback = unsafe app.functions.on_event else { return }
    guard var told = unsafe aloft_node_event(event) else { return }
    let (address, reason): (String, String)
    switch event {
    case .refused(let from, let why): (address, reason) = (from, why.description)
    case .storeFailed(let why): (address, reason) = (ClusterNode.storeAddress, why)
    case .clientRefused(let from, let why):
      (address, reason) = ("a client at \(from)", why.sentence)
    default: return unsafe callback(node, &told, app.context)
    }
    unsafe address.withCString { address in
      unsafe reason.withCString { reason in
        unsafe told.address = unsafe address
        unsafe told.reason = unsafe reason
        unsafe callback(node, &told, app.context)
      }
    }
  }

  var servesCalls: Bool { unsafe app.functions.on_call != nil }
  var takesMessages: Bool { unsafe app.functions.on_message != nil }

  func call(_ node: OpaquePointer, _ call: NodeCall, _ bytes: UnsafeRawBufferPointer) {
    unsafe app.functions.on_call?(
      node, aloft_request(words: call.words), UInt32(call.from.rawValue), call.timeoutMilliseconds,
      bytes.baseAddress, bytes.count, app.context)
  }

  func cancelled(_ node: OpaquePointer, _ call: NodeCall) {
    unsafe app.functions.on_call_cancelled?(node, aloft_request(words: call.words), app.context)
  }

  func message(
    _ node: OpaquePointer, from id: NodeID, channel: UInt8, _ bytes: UnsafeRawBufferPointer
  ) {
    unsafe app.functions.on_message?(
      node, UInt32(id.rawValue), UInt32(channel), bytes.baseAddress, bytes.count, app.context)
  }

  func writable(_ node: OpaquePointer, to id: NodeID, channel: UInt8, flags: UInt32) {
    unsafe app.functions.on_channel_writable?(
      node, UInt32(id.rawValue), UInt32(channel), flags, app.context)
  }

  func undelivered(_ node: OpaquePointer, to id: NodeID, channel: UInt8, count: Int) {
    unsafe app.functions.on_undelivered?(
      node, UInt32(id.rawValue), UInt32(channel), UInt32(clamping: count), app.context)
  }

  func stopped(_ node: OpaquePointer, _ failure: AloftError?) {
    let status = failure?.report() ?? ALOFT_OK
    unsafe app.functions.on_stopped?(node, Int32(status), app.context)
  }
}

extension aloft_node_event {
  private init(_ kind: Int, _ id: NodeID, _ incarnation: Incarnation) {
    unsafe self.init()
    unsafe struct_size = MemoryLayout<Self>.size
    unsafe self.kind = UInt32(kind)
    unsafe node = UInt32(id.rawValue)
    unsafe self.incarnation = incarnation.rawValue
  }

  private init(_ kind: Int) {
    unsafe self.init(kind, NodeID(rawValue: 0), Incarnation(rawValue: 0))
  }

  /// Nil for the end, which `on_stopped` tells.
  init?(_ event: NodeEvent) {
    switch event {
    case .joined(let identity):
      unsafe self.init(ALOFT_NODE_JOINED, identity.id, identity.incarnation)
    case .up(let id, let incarnation): unsafe self.init(ALOFT_NODE_UP, id, incarnation)
    case .suspected(let id, let incarnation):
      unsafe self.init(ALOFT_NODE_SUSPECTED, id, incarnation)
    case .cleared(let id, let incarnation): unsafe self.init(ALOFT_NODE_CLEARED, id, incarnation)
    case .dead(let id, let incarnation): unsafe self.init(ALOFT_NODE_DEAD, id, incarnation)
    case .down(let id, let incarnation): unsafe self.init(ALOFT_NODE_DOWN, id, incarnation)
    case .left(let id, let incarnation): unsafe self.init(ALOFT_NODE_LEFT, id, incarnation)
    case .slotsChanged(let epoch):
      unsafe self.init(ALOFT_NODE_SLOTS_CHANGED)
      unsafe self.epoch = epoch.rawValue
    case .accepting(let isAccepting):
      unsafe self.init(ALOFT_NODE_ACCEPTING)
      unsafe is_accepting = isAccepting ? 1 : 0
    case .refused, .clientRefused, .storeFailed: unsafe self.init(ALOFT_NODE_REFUSED)
    case .stopped: return nil
    }
  }
}
