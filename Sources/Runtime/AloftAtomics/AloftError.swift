/// An error of the runtime. Its text contains the relevant numbers.
///
/// ```swift
/// do throws(AloftError) {
///   let runtime = try Runtime(.init(connectionsMax: 1_000_000))
/// } catch where error.code == .descriptorLimit {
///   print(error)  // connectionsMax is 1000000, but the descriptor limit of 20000 leaves room for
/// … }
/// ```
public struct AloftError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kind of an error. Later versions may add some, so switch with a `default`.
  public struct Code: Hashable, Sendable {
    package let value: UInt8

    package init(value: UInt8) { self.value = value }

    /// The address is neither an IP literal nor a path that a Unix-domain socket can have.
    public static let invalidAddress = Code(value: 1)
    /// A system call failed; see `errno`.
    public static let system = Code(value: 2)
    /// The configured number of connections is open.
    public static let connectionLimit = Code(value: 3)
    /// 64 listeners are open.
    public static let listenerLimit = Code(value: 4)
    /// The event loop's inbox is full, because the loop is behind with its work.
    public static let inboxFull = Code(value: 5)
    /// This process has 256 event loops, the most that are possible.
    public static let loopLimit = Code(value: 6)
    /// The process's descriptor limit is too low for the configured number of connections.
    public static let descriptorLimit = Code(value: 7)
    /// The connection, the listener or the runtime has ended.
    public static let closed = Code(value: 8)
    /// The configured number of timers is running.
    public static let timerLimit = Code(value: 9)
    /// An option is outside its range.
    public static let invalidOption = Code(value: 10)
    /// The message is larger than this connection can ever queue.
    public static let messageTooLarge = Code(value: 11)
    /// The configured number of mailboxes is open.
    public static let mailboxLimit = Code(value: 12)
    /// The wait has timed out.
    public static let timedOut = Code(value: 13)
    /// The call can't be made on this thread.
    package static let wrongThread = Code(value: 14)
    /// The name is empty.
    public static let nameEmpty = Code(value: 20)
    /// The name is longer than 255 bytes.
    public static let nameTooLong = Code(value: 21)
    /// The name belongs to another target, the error's `holder`; or a child with that name exists
    /// already.
    public static let nameTaken = Code(value: 22)
    /// The name isn't registered, or the group has no members.
    public static let nameUnknown = Code(value: 23)
    /// The name belongs to another target than the given one, or the target isn't a member of the
    /// group.
    public static let notOwner = Code(value: 24)
    /// The target has ended, or never existed.
    public static let ownerEnded = Code(value: 25)
    /// The target belongs to another runtime.
    public static let foreignOwner = Code(value: 26)
    /// The registry is full: it has 4,294,967,295 names.
    public static let registryFull = Code(value: 27)
    /// The supervisor has its maximum number of children.
    public static let childLimit = Code(value: 41)
    /// The supervisor has ended, because its children failed too often.
    public static let tooManyRestarts = Code(value: 42)
    /// A child failed to start when its supervisor was started.
    public static let startFailed = Code(value: 43)
    /// A call's message was dropped without a reply.
    public static let noReply = Code(value: 44)
    /// The receiver of a call can't reply: it is a connection, a process, or on an older node.
    public static let notCallable = Code(value: 45)
  }

  /// The kind of the error, to switch over.
  public let code: Code
  /// A positive errno value if a system call failed, else 0.
  public let errno: Int32
  /// The error as one sentence.
  public let message: String
  /// A word that goes with the code, else 0.
  package let detail: UInt64

  public var description: String { message }

  package init(_ code: Code, errno: Int32 = 0, detail: UInt64 = 0, _ message: String) {
    self.code = code
    self.errno = errno
    self.detail = detail
    self.message = message
  }
}

extension AloftError {
  package static let runtimeClosed = AloftError(.closed, "the runtime has been shut down")

  /// Refuses an option outside its range.
  package static func check<Value: Comparable>(
    _ value: Value, _ range: ClosedRange<Value>, _ name: StaticString
  ) throws(AloftError) {
    guard !range.contains(value) else { return }
    throw AloftError(
      .invalidOption,
      "\(name) must be between \(range.lowerBound) and \(range.upperBound), not \(value)")
  }
}
