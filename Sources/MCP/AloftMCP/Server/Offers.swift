// What a server offers, as it is listed and used.

internal import Aloft

final class Tool: Offer {
  typealias Run = @Sendable (ToolCall) async throws -> ToolResult
  /// Reads the arguments and runs the tool, without middleware.
  typealias SynchronousRun =
    @Sendable (ToolCall) throws(ArgumentError) -> Result<ToolResult, any Error>
  /// Reads the arguments and starts the tool's task on a loop, without hooks. That saves the
  /// closure and the suspension of a ``Run``.
  typealias Start = @Sendable (ToolCall, EventLoop) throws(ProtocolError) -> Void

  let name: String
  /// Its name as JSON.
  let quotedName: [UInt8]
  /// Made once: agents ask for the list again and again.
  let json: JSON
  /// Nil for one whose calls end with their connection.
  let task: TaskOptions?
  /// Checks the arguments, and gives what runs with them.
  let prepare: @Sendable (Request) throws(ArgumentError) -> Run
  /// Only a tool that may run on an event loop has it.
  let start: Start?
  /// Only a nonblocking tool that never suspends has it.
  let synchronous: SynchronousRun?
  /// Asks what has to be known before a call becomes a task.
  let ask: (@Sendable (ToolCall) async throws -> Void)?
  /// Arguments that clients over HTTP repeat in header fields.
  let mirrored: [MirroredArgument]
  let options: ListingOptions

  init(
    name: String, about: String, schema: JSON, hints: ToolHints, task: TaskOptions?,
    options: ToolOptions, mirrored: [MirroredArgument] = [], start: Start?,
    synchronous: SynchronousRun?,
    prepare: @escaping @Sendable (Request) throws(ArgumentError) -> Run
  ) {
    self.name = name
    quotedName = name.json.bytes
    json =
      JSON.members(
        ("name", name.json), ("description", about.json), ("inputSchema", schema),
        ("outputSchema", options.listedOutputSchema), ("annotations", hints.json)
      ).adding(options.listing.members).written
    self.task = task
    self.options = options.listing
    ask = options.beforeTask
    self.mirrored = mirrored
    self.start = start
    self.synchronous = synchronous
    self.prepare = prepare
  }

  var key: String { name }

  /// How the call of a task ends.
  static func outcome(of run: Run, _ call: ToolCall) async -> Result<JSON, ProtocolError> {
    do { return .success(try await run(call).json) } catch let error as ProtocolError {
      return .failure(error)
    } catch { return .success(ToolResult.failure(call.failureText(error)).json) }
  }

  static func isNamed(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
      UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "_"), UInt8(ascii: "-"),
      UInt8(ascii: "."):
      true
    default: false
    }
  }
}

struct Resource: Offer {
  let uri: String
  let name: String
  let about: String?
  let type: String?
  let options: ListingOptions
  let read: @Sendable (ToolCall) async throws -> ResourceContents

  var key: String { uri }

  var json: JSON {
    .members(
      ("uri", uri.json), ("name", name.json), ("description", about?.json), ("mimeType", type?.json)
    ).adding(options.members)
  }
}

struct ResourceTemplate: Offer {
  let pattern: URITemplate
  let name: String
  let about: String?
  let type: String?
  let options: ListingOptions
  let read: @Sendable (String, [String: String], ToolCall) async throws -> ResourceContents

  var key: String { pattern.text }

  var json: JSON {
    .members(
      ("uriTemplate", pattern.text.json), ("name", name.json), ("description", about?.json),
      ("mimeType", type?.json)
    ).adding(options.members)
  }
}

struct Prompt: Offer {
  let name: String
  let about: String
  let options: ListingOptions
  /// Of its arguments.
  let schema: JSONText
  /// The call is a way to the client that has asked for the prompt.
  let make: @Sendable (JSONText, ToolCall) async throws -> [PromptMessage]

  init<Arguments>(
    _ name: String, _ about: String, _ options: ListingOptions,
    _ reader: ArgumentsReader<Arguments>,
    _ make: @escaping @Sendable (Arguments, ToolCall) async throws -> [PromptMessage]
  ) {
    self.name = name
    self.about = about
    self.options = options
    schema = (try? JSONScanner.check(reader.schema.bytes)) ?? .emptyObject
    // Clients send strings alone, and an empty one for a field that the user has skipped.
    let coercion = ArgumentCoercion(reader.schema, dropsUnknown: false, dropsEmpty: true)
    self.make = { given, call in try await make(coercion.read(given, by: reader.read), call) }
  }

  var key: String { name }

  var json: JSON {
    let required: [String] = schema["required"]?.elements.compactMap(\.string) ?? []
    let list = (schema["properties"]?.members ?? []).map { name, argument in
      JSON.members(
        ("name", name.json), ("description", argument["description"].map(JSON.text)),
        ("required", .boolean(required.contains(name))))
    }
    return .members(("name", name.json), ("description", about.json), ("arguments", .array(list)))
      .adding(options.members)
  }
}

/// A message that a prompt puts into the conversation.
public struct PromptMessage: Sendable, Equatable {
  /// Whose message it is.
  public enum Role: String, Sendable {
    /// The user's.
    case user
    /// The model's.
    case assistant
  }

  /// Whose message it is.
  public let role: Role
  /// What it says.
  public let content: Content

  /// A message with any content.
  public init(_ role: Role, _ content: Content) {
    self.role = role
    self.content = content
  }

  /// A text of the user's.
  public static func user(_ text: String) -> PromptMessage { PromptMessage(.user, .text(text)) }

  /// A text of the model's.
  public static func assistant(_ text: String) -> PromptMessage {
    PromptMessage(.assistant, .text(text))
  }

  var json: JSON { ["role": .string(role.rawValue), "content": content.json] }
}
