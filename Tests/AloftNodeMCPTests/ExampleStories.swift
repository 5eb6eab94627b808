// The example of docs/guides/MCP.md for a cluster, as processes that are killed for real.
import Aloft
import Foundation
import Testing
import var TestSupport.productsUnderTest
import func TestSupport.freePorts
import ToolWeb

@Suite(.serialized, .timeLimit(.minutes(5))) struct ExampleStories {
  @Test("A film is rendered to its end though the process that renders it is killed")
  func films() async throws {
    let folder = FileManager.default.temporaryDirectory
      .appendingPathComponent("aloft-films-\(UUID().uuidString)")
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
    let program = productsUnderTest.appendingPathComponent("example-films")
    let all = try freePorts(6)
    let (http, ports) = (Array(all[..<3]), Array(all[3...]))
    var processes: [String: Process] = [:]
    defer {
      for process in processes.values where process.isRunning {
        kill(process.processIdentifier, SIGKILL)
        process.waitUntilExit()
      }
      try? FileManager.default.removeItem(at: folder)
    }
    for (index, name) in ["a", "b", "c"].enumerated() {
      let process = Process()
      process.executableURL = program
      process.currentDirectoryURL = folder
      process.standardOutput = FileHandle.nullDevice
      process.arguments =
        [name, "\(http[index])", "\(ports[index])"] + (index > 0 ? ["\(ports[0])"] : [])
      try process.run()
      processes[name] = process
    }
    try await Runtime.with { clients in
      let webs = http.map { Web(runtime: clients, address: .init("127.0.0.1", $0)) }
      // A task is taken once three nodes vote.
      var id: String?
      try await eventually("a task is accepted") {
        let call = #""name":"render","arguments":{"title":"Up"}"#
        let answer = try? await webs[1].modern("tools/call", call).all()
        id = answer.flatMap { Web.value("taskId", in: $0) }
        return id != nil
      }
      let task = try #require(id)
      // Which process renders the film is the cluster's choice. The others are asked.
      let begun = try await webs[1].task(task, until: "of 5, by ")
      let name = try #require(begun.split(separator: "of 5, by ").last?.prefix(1))
      let others = zip(["a", "b", "c"], webs).filter { $0.0 != name }.map(\.1)
      let heard = try await others[0].modern(
        "subscriptions/listen", #""notifications":{"taskIds":["\#(task)"]}"#)
      try await heard.read(until: "of 5, by ")
      let victim = try #require(processes[String(name)])
      kill(victim.processIdentifier, SIGKILL)
      try await heard.read(until: "Up is rendered")
      await heard.close()
      let scenes = heard.text.ranges(of: "\"statusMessage\":\"scene ").compactMap {
        Int(heard.text[$0.upperBound...].prefix(1))
      }
      // From the one that was rendered when the client came; the result repeats the last one.
      #expect(scenes == Array((scenes.first ?? 0)...5) + [5], "\(heard.text)")
      #expect(!heard.text.contains("scene 5 of 5, by \(name)"))
      #expect(try await others[1].task(task).contains("Up is rendered"))
    }
  }
}
