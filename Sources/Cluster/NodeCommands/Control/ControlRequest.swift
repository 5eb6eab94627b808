import AloftSystem

/// A command's request at a node's control socket, and the reading of its answer.
struct ControlRequest {
  /// How a line begins that reports a failure, also behind a part of the answer.
  static let errorMark: String = "error: "

  let path: String
  let line: String

  /// Connects and sends the request. The caller closes the socket.
  func send() throws -> Int32 {
    let file: Int32 = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard file >= 0 else {
      throw UserError("no socket can be created: the descriptor limit is reached")
    }
    do {
      // A node is silent for long only while a leader or an owner changes.
      var limit: timeval = .init(tv_sec: 60, tv_usec: 0)
      unsafe setsockopt(
        file, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
      guard unsafe try SocketFile.withAddress(path, { unsafe connect(file, $0, $1) }) == 0 else {
        throw UserError("no node listens at \(path): \(unsafe String(cString: strerror(errno)))")
      }
      guard Descriptors.write(Array((line + "\n").utf8), to: file) else {
        throw UserError("the node at \(path) accepts no requests")
      }
      return file
    } catch {
      close(file)
      throw error
    }
  }

  /// Sends the request, and passes each line of the answer. They are the whole answer only if this
  /// returns: the node ends that with an empty line.
  func readLines(_ take: (ArraySlice<UInt8>) -> Void) throws {
    let file: Int32 = try send()
    defer { close(file) }
    var rest: [UInt8] = []
    var failure: [String] = []
    var isWhole: Bool = false
    while let bytes: [UInt8] = try receive(from: file) {
      var pieces: [ArraySlice<UInt8>] = bytes.split(
        separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
      let unfinished: ArraySlice<UInt8> = pieces.removeLast()
      for piece in pieces {
        let line: ArraySlice<UInt8> = rest.isEmpty ? piece : (rest + piece)[...]
        (rest, isWhole) = ([], line.isEmpty)
        if line.isEmpty { continue }
        if failure.isEmpty, !line.starts(with: Self.errorMark.utf8) {
          take(line)
        } else {
          failure.append(String(decoding: line, as: UTF8.self))
        }
      }
      rest += unfinished
    }
    guard failure.isEmpty else {
      throw UserError(String(failure.joined(separator: "\n").dropFirst(Self.errorMark.count)))
    }
    guard isWhole, rest.isEmpty else {
      throw UserError(
        "the node at \(path) gave no answer, or only a part of it: check that it still runs")
    }
  }

  /// Nil at the end of the connection.
  private func receive(from file: Int32) throws -> [UInt8]? {
    var bytes: [UInt8] = .init(repeating: 0, count: 64 << 10)
    while true {
      let count: Int = unsafe read(file, &bytes, bytes.count)
      if count >= 0 { return count == 0 ? nil : Array(bytes.prefix(count)) }
      if errno == EINTR { continue }
      throw UserError(
        errno == EAGAIN
          ? "the node at \(path) didn't answer within a minute"
          : "the node at \(path) broke off its answer: \(unsafe String(cString: strerror(errno)))")
    }
  }
}
