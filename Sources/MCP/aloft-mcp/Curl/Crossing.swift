import AloftSystem

/// What TCP tells of a request on a kept connection that the server may have closed meanwhile.
/// It has to be asked before libcurl reads, which closes the socket and loses the evidence.
enum Crossing {
  /// There is nothing to read.
  case quiet
  /// The server may have read the request.
  case arrived
  /// The server has spoken before it had the whole request. If it has only shut down its sending
  /// side it can still read, and then acknowledges. Otherwise it resets the connection.
  case undecided
  /// The server had closed the connection before the request came, and its kernel has refused that.
  case refused

  init(on socket: Int32) {
    var entry = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
    var unacknowledged: Int32 = 0
    if unsafe poll(&entry, 1, 0) <= 0 {
      self = .quiet
    } else if unsafe ioctl(socket, UInt(TIOCOUTQ), &unacknowledged) != 0 || unacknowledged == 0 {
      self = .arrived
    } else if entry.revents & Int16(POLLERR | POLLHUP) == 0 {
      self = .undecided
    } else {
      // Linux reports EPIPE for a reset that follows a FIN. A reset alone proves nothing: a server
      // can read a request and abort while its acknowledgement is still delayed.
      var error: Int32 = 0
      var size = socklen_t(MemoryLayout<Int32>.size)
      _ = unsafe getsockopt(socket, SOL_SOCKET, SO_ERROR, &error, &size)
      self = error == EPIPE ? .refused : .arrived
    }
  }
}
