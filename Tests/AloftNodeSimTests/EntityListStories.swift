import AloftCluster
import AloftNodeSim
import Testing

/// A list of entities that its reader fetches page by page, at its own pace.
struct EntityListStories {
  private static let count: Int = 200

  private static func scene() throws -> EntityScene {
    let scene: EntityScene = try EntityScene(nodes: 3)
    scene.hostNotebooks(sharing: false)
    scene.callAll(count, Array("+1".utf8))
    return scene
  }

  @Test("It has each entity once, although an owner dies between two pages")
  func failover() throws {
    let scene: EntityScene = try Self.scene()
    var names: [String] = []
    var next: EntityListCursor? = EntityListCursor(kind: "k")
    var pages: Int = 0
    while let cursor: EntityListCursor = next {
      let page: EntityListCursor.Page = try scene.administer { $0.readPage(at: cursor, $1) }
      names += page.names.map(\.name)
      (next, pages) = (page.rest, pages + 1)
      if pages == 3 { scene.sim.hosts[1].kill("for a test") }
    }
    #expect(pages > 3 && names.sorted() == (0..<Self.count).map { "e\($0)" }.sorted())
    scene.end()
  }

  @Test("It fails while no node serves a part of it")
  func unreachableOwners() throws {
    let scene: EntityScene = try Self.scene()
    for host in scene.sim.hosts.dropFirst() { host.kill("for a test") }
    #expect(throws: EntityError.self) { try scene.list() }
    scene.end()
  }
}
