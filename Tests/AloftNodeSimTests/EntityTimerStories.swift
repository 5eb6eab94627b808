import AloftCluster
import AloftNodeSim
import TestSupport
import Testing

/// Timers with IDs, for kinds that share commits and for those that don't.
struct EntityTimerStories {
  @Test(
    "A timer is replaced and cancelled by its ID, also after a restart", arguments: [true, false])
  func replaced(sharing: Bool) throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: sharing)
    scene.ask("a", "+s a@60000#x<+1 a@60000#y<+2 b@60000#z<+3 a@61000<+4 a@60000#w<+5 -w")
    #expect(scene.ask("a", "-x -y fail") == "thrown")
    scene.restart()
    #expect(try scene.describe("a")?.outbox.map(\.timerID) == ["x", "y", "z", nil])
    scene.ask("a", "a@70000#x<+6 -z -unknown")
    scene.run(ms: 75_000)
    #expect(try scene.text(of: "a") == "s246" && scene.describe("b") == nil)
    scene.end()
  }

  @Test("A timer that is on its way can still be cancelled", arguments: [true, false])
  func race(sharing: Bool) throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: sharing)
    // One fetch brings all three, and the first withdraws the others.
    scene.ask("a", "+s a@50<-x,+1 a@50#x<+2 a@50#y<+3 a@40<a@900#y<+4")
    scene.run(ms: 3_000)
    #expect(try scene.text(of: "a") == "s14")
    #expect(try scene.describe("a")?.outbox == [])
    scene.end()
  }

  @Test("Deleting an entity ends its own timers that have IDs", arguments: [true, false])
  func deleted(sharing: Bool) throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: sharing)
    scene.ask("a", "+s a@900#own<+1 b@900#other<+2 a@900<+3")
    scene.call("a", Array("clear a@950#new<+4".utf8))
    scene.call("a", Array("+t".utf8))
    // One that has no state isn't deleted by its requests.
    scene.ask("c", "c@900#own<+5")
    scene.ask("c", "")
    scene.run(ms: 3_000)
    #expect(try ["a", "b", "c"].map(scene.text) == ["t34", "2", "5"])
    scene.end()
  }

  @Test(
    "Cancelled timers take no room, and a full outbox fails as limit", arguments: [true, false])
  func room(sharing: Bool) throws {
    let scene = try EntityScene()
    scene.hostNotebooks(sharing: sharing)
    func timers(_ round: Int) -> [String] { (0..<1_000).map { "\(round).\($0)" } }
    for round in 0..<testSize(5, long: 100) {
      let words: [String] =
        timers(round).map { "a@900000#\($0)<+1" } + timers(round - 1).map { "-\($0)" }
      #expect(scene.ask("a", words.joined(separator: " ")) == "")
    }
    #expect(try scene.describe("a")?.outbox.count == 1_000)
    #expect(scene.ask("a", "b*4000<+1") == "limit")
    scene.end()
  }
}
