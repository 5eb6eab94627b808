import AloftPool
import Testing

/// What the Swift and the C API share of a pool's options: their ranges, and what follows from
/// them.
@Suite struct PoolOptionsTests {
  @Test("A loop keeps no more resources than the pool has slots; by default half are for all")
  func kept() {
    var options = PoolOptions(size: 8, overflow: 2)
    #expect(options.kept(loops: 2) == 2 && options.kept(loops: 64) == 1)
    options.keptPerLoop = 1_000
    #expect(options.kept(loops: 2) == 10)
    options.sizeLimit = 16
    #expect(options.kept(loops: 2) == 16)
    options.keptPerLoop = 0
    #expect(options.kept(loops: 2) == 0)
  }

  @Test("Assigning each default changes nothing")
  func assignedDefaults() throws {
    let usual = PoolOptions()
    var options = PoolOptions()
    options.failuresMax = usual.failuresMax
    (options.pause, options.pauseMax) = (usual.pause, usual.pauseMax)
    (options.checkMax, options.idleCheckMax) = (usual.checkMax, usual.idleCheckMax)
    options.openRetry = usual.openRetry
    #expect(try options.limits() == usual.limits())
  }

  @Test(
    "An idle resource's check has the shorter of two limits",
    arguments: [(60, 1, 1), (nil, 1, 1), (2, 5, 2), (2, nil, 2), (nil, nil, 0)]
      as [(Int?, Int?, UInt64)])
  func idleCheck(general: Int?, idle: Int?, seconds: UInt64) throws {
    var options = PoolOptions()
    options.checkMax = general.map { .seconds($0) }
    options.idleCheckMax = idle.map { .seconds($0) }
    #expect(try options.limits().idleCheckMax == seconds * PoolCoreTests.second)
  }

  @Test("An option outside its range is refused with its name, its range and its value")
  func ranges() {
    let cases: [((inout PoolOptions) -> Void, String)] = [
      ({ $0.size = 0 }, "size must be between 1 and 4096, not 0"),
      ({ $0.overflow = 4_087 }, "overflow must be between 0 and 4086, not 4087"),
      ({ $0.sizeMin = 11 }, "sizeMin must be between 0 and 10, not 11"),
      ({ $0.sizeLimit = 5_000 }, "sizeLimit must be between 1 and 4096, not 5000"),
      ({ $0.keptPerLoop = -1 }, "keptPerLoop must be at least 0, not -1"),
      ({ $0.leaseMax = .zero }, "leaseMax must be above 0 and at most 136 years, not 0.0 seconds"),
    ]
    for (change, text) in cases {
      var options = PoolOptions()
      change(&options)
      let shape = options
      let error = #expect(throws: PoolError.self) { try shape.limits() }
      #expect(error?.description == text)
    }
  }
}
