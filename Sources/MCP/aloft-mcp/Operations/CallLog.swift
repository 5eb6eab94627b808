import AloftFigures
import AloftMCP
import ArgumentParser
import NodeCommands

/// A call that has ended.
struct CallRecord {
  enum Status: String {
    case ok, error, lost, cancelled, denied, limited
    case toolError = "tool_error"

    init(_ outcome: Call.Outcome) {
      switch outcome {
      case .result(let result): self = result["isError"]?.isTrue == true ? .toolError : .ok
      case .error: self = .error
      case .lost: self = .lost
      case .cancelled: self = .cancelled
      }
    }
  }

  /// What a call other than a tool's is about, under the server's own name for it.
  struct Subject {
    let prompt: String?
    let uri: String?

    init(of call: Call) {
      let isCompletion: Bool = call.method == "completion/complete"
      let named: JSON? = isCompletion ? call.params?["ref"] : call.params
      prompt = isCompletion || call.method == "prompts/get" ? named?["name"]?.asString : nil
      uri = named?["uri"]?.asString
    }
  }

  let principal: String?
  let server: String
  let method: String
  let tool: String?
  let status: Status
  let duration: Duration
  var subject: Subject?
}

/// What is written to standard output for each call, as a line of JSON.
enum CallLog: String, CaseIterable, ExpressibleByArgument, Sendable {
  case none, summary, arguments

  /// Clients choose names and arguments, and must not push their own line out of the log.
  private static let nameBytesMax: Int = 256
  private static let argumentBytesMax: Int = 16 << 10

  func write(_ record: CallRecord, _ request: Request?) {
    guard self != .none else { return }
    func cut(_ text: String, to limit: Int = Self.nameBytesMax) -> JSON {
      .string(String(decoding: text.utf8.prefix(limit), as: UTF8.self))
    }
    var arguments: JSON? = self == .arguments ? request?.params?["arguments"].map(JSON.text) : .none
    if let text = arguments?.text, text.utf8.count > Self.argumentBytesMax {
      arguments = cut(text, to: Self.argumentBytesMax)
    }
    // A URI has the arguments of its template.
    let uri: String? = self == .arguments ? record.subject?.uri : nil
    let line: JSON = .members(
      ("time", WallClock.text.json), ("principal", record.principal.map(Memberships.name)?.json),
      ("server", record.server.json), ("method", cut(record.method)),
      ("tool", record.tool.map { cut($0) }), ("status", record.status.rawValue.json),
      ("duration_ms", .number((record.duration.inSeconds * 1e6).rounded() / 1e3)),
      ("prompt", record.subject?.prompt.map { cut($0) }),
      ("uri", uri.map { cut($0, to: Self.argumentBytesMax) }), ("arguments", arguments))
    Output.standard.say(line.text)
  }
}
