import AloftMCP
import Foundation
import Testing

extension ToolArgument where Value: ArgumentValue {
  fileprivate init(numbered number: Int) { self.init("Argument \(number)") }
  fileprivate static var valueSchema: JSON { Value.schema }
}

private func schema<Value: ArgumentValue>(of _: ToolArgument<Value>.Type) -> JSON { Value.schema }

/// Generic code over arguments, and saved values.
struct ReleasedUseTests {
  struct Given: ToolArguments {
    @ToolArgument(numbered: 1) var first: Int
    @ToolArgument("With a default") var second = 20
    @ToolArgument("Optional") var third: Int?
  }

  struct Checkpoint: Codable, Equatable {
    var time: Date = Date(timeIntervalSinceReferenceDate: 0.123_456)
    var sum: Decimal = 19
    var bytes: Data = Data([1, 2])
  }

  @Test("A program can extend ToolArgument, and be generic over it")
  func bound() async throws {
    #expect(schema(of: ToolArgument<Int>.self).text == ToolArgument<Int>.valueSchema.text)
    let server: ToolServer = ToolServer("sums", version: "1")
    server.addTool("add", "Adds.") { (given: Given, _) in
      "\(given.first + given.second + (given.third ?? 0))"
    }
    #expect(try await InMemoryClient(of: server).call("add", ["first": 1]).text == "21")
  }

  @Test("A call saves Foundation's values in their own forms, and gets them back exactly")
  func saved() async throws {
    let server: ToolServer = ToolServer("notes", version: "1")
    server.addTool("keep", "Saves.") { (_: NoArguments, call) async throws -> String in
      try await call.save(Checkpoint())
      let isSame: Bool = try call.saved(Checkpoint.self) == Checkpoint()
      return "\(isSame) \(try call.saved(JSONText.self)?["time"]?.text ?? "")"
    }
    #expect(try await InMemoryClient(of: server).call("keep", [:]).text == "true 0.123456")
  }
}
