extension EventLoop {
  /// Makes a connection of one end of a pipe. If there is no room, closes it and returns nil.
  package func adopt(pipe descriptor: Int32, _ handler: ConnectionHandler) -> ConnectionID? {
    guard unsafe !hot.pointee.stopped,
      case .success(let slot) = driver.adopt(descriptor: descriptor)
    else {
      driver.discard(descriptor: descriptor)
      return nil
    }
    handler.isInternal = true
    guard let state = unsafe enter(slot, handler, phase: .open) else { return nil }
    return unsafe id(slot, state.pointee.generation)
  }
}
