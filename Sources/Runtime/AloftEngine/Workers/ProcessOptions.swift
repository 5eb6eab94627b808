import AloftSystem
import AloftAtomics

/// A program that process workers run, and its spare processes.
///
/// The worker's descriptor 3 (or another one, see `channel`) is a stream socket of messages: four
/// bytes of length, big-endian, and as many bytes, in both directions. A spare is a process that
/// runs already and waits for its first message. When a worker dies, a spare is promoted by sending
/// it that message, and another one is started in the background.
///
/// A process has a group of its own, no descriptors but 0 to 3, and no blocked or ignored signals.
/// It is killed when the runtime's loop ends, even if this process is killed.
public struct ProcessProgram: Sendable, Hashable {
  /// What a standard descriptor of the process refers to.
  public enum Standard: Sendable, Hashable {
    /// `/dev/null`.
    case null
    /// The same as in this process.
    case inherited
    /// A descriptor of this process, which must stay open while processes are started.
    case descriptor(Int32)
    /// Closed: the number is free in the process.
    case closed
  }

  /// The descriptors of the process's channel.
  public enum Channel: Sendable, Hashable {
    /// Descriptor 3, in addition to the standard ones.
    case descriptor3
    /// Standard input and output together, as under inetd.
    case standardInputAndOutput
  }

  /// An absolute path, or one relative to `directory`. It isn't searched for.
  public var path: String
  /// The arguments, without the program's own name.
  public var arguments: [String]
  /// Variables as `NAME=value`. Nothing else is passed on. Printing the program doesn't show them.
  public var environment: [String] {
    get { hiddenEnvironment }
    set { hiddenEnvironment = newValue }
  }
  @Secret private var hiddenEnvironment: [String] = []
  /// The working directory; nil for this process's own.
  public var directory: String?
  /// Its descriptor 0, unless that is the channel.
  public var standardInput = Standard.null
  /// Its descriptor 1, unless that is the channel.
  public var standardOutput = Standard.inherited
  /// Its descriptor 2.
  public var standardError = Standard.inherited
  /// The descriptors on which it receives and sends messages.
  public var channel = Channel.descriptor3
  /// Number of spare processes, for all workers of one supervisor that run the same program.
  public var spares = 0

  /// The program in the file `path`.
  public init(_ path: String, arguments: [String] = [], spares: Int = 0) {
    self.path = path
    self.arguments = arguments
    self.spares = spares
  }

  /// - Throws: `invalidOption`.
  package func validated() throws(AloftError) -> ProcessProgram {
    try AloftError.check(spares, 0...1_024, "spares")
    return self
  }

  /// What the process has at a descriptor from 0 to 3; it has no others.
  package enum Descriptor {
    case standard(Standard)
    /// Its end of the socket pair that carries the messages.
    case channel
  }

  /// Its descriptors 0 to 3.
  package var descriptors: [Descriptor] {
    switch channel {
    case .descriptor3:
      [
        .standard(standardInput), .standard(standardOutput), .standard(standardError), .channel,
      ]
    case .standardInputAndOutput:
      [.channel, .channel, .standard(standardError), .standard(.closed)]
    }
  }
}

/// How a process worker is started and stopped.
public struct ProcessOptions: Sendable {
  /// The mailbox whose messages are sent to the process.
  public var mailbox = MailboxOptions()
  /// Whether the worker counts as started only when its process has sent a message, not as soon as
  /// the process runs.
  public var waitsForFirstMessage = false
  /// The first message to each process, which assigns its task.
  public var assignment: [UInt8]?
  /// The signal that stops a process, sent to its whole process group; SIGTERM.
  public var stopSignal: Int32 = 15
  /// The time within which the process must send a message. Nil for no limit.
  public var progressLimit: Duration?
  /// Whether a connection or a worker may await what the process sends. Nothing on a channel says
  /// whether an answer follows, so once the process was sent a message, a shutdown keeps them for
  /// half of its limit. With false it goes on when the process has read its messages; the handler
  /// still gets all that the process sends before it exits.
  public var owesAnswers: Bool = true

  public init() {}

  /// The same in the engine's form.
  /// - Throws: `invalidOption`.
  package func validated() throws(AloftError) -> ProcessLimits {
    try AloftError.check(stopSignal, 1...64, "stopSignal")
    return ProcessLimits(
      mailbox: try mailbox.validated(), waitsForFirstMessage: waitsForFirstMessage,
      assignment: assignment, stopSignal: stopSignal,
      progressLimit: try progressLimit.milliseconds("progressLimit"),
      owesAnswers: owesAnswers)
  }
}

/// `ProcessOptions` as the engine uses them. A time of 0 means none.
package struct ProcessLimits: Sendable {
  var mailbox: MailboxLimits
  var waitsForFirstMessage: Bool
  var assignment: [UInt8]?
  var stopSignal: Int32
  var progressLimit: UInt32
  var owesAnswers: Bool
}

/// How a process has ended.
public enum ProcessEnd: Sendable, Hashable {
  /// It exited with this status.
  case exited(code: Int32)
  /// A signal with this number ended it.
  case signaled(Int32)
  /// Unknown: other code in this process has waited for it before, or the system had no room for
  /// another process.
  case unknown

  /// The end of a process that could not be started, with the codes of shells.
  package init(startFailure error: AloftError) {
    switch error.errno {
    case ENOENT, ENOTDIR: self = .exited(code: 127)
    case EACCES, ENOEXEC, EISDIR: self = .exited(code: 126)
    default: self = .unknown
    }
  }

  /// Nil for a process that has done its work.
  var failure: WorkerFailure? {
    switch self {
    case .exited(0): nil
    case .exited(let code): WorkerFailure(.exited(code: code))
    case .signaled(let number): WorkerFailure(.signaled(number))
    case .unknown: WorkerFailure(.endedUnseen)
    }
  }
}
