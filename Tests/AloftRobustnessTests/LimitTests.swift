import Aloft
import Foundation
import Testing

extension Robustness {
  /// Descriptors and connections run out: at start that is an error with the numbers in it; later
  /// those beyond the limit are turned away, told of once, and the others are served on.
  @Suite struct LimitTests {
    private static var descriptors: rlimit {
      var limit: rlimit = rlimit()
      getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
      return limit
    }

    /// The limit, raised as far as it may be, leaves no room for the connections asked for: the
    /// text says how much it leaves.
    @Test(
      .enabled(
        if: descriptors.rlim_max <= 1 << 20,
        "a limit above a loop's most connections refuses nothing"))
    func descriptorLimitAtStart() throws {
      let limit: rlimit = Self.descriptors
      let error = #expect(throws: AloftError.self) {
        try Runtime(.init(eventLoops: 1, connectionsMax: Int(limit.rlim_max)))
      }
      #expect(error?.code == .descriptorLimit)
      #expect(error?.errno == EMFILE)
      #expect(error?.message.contains("connectionsMax is \(limit.rlim_max)") == true)
      #expect(error?.message.contains("limit of \(limit.rlim_max) leaves room for") == true)
    }

    /// Of 40 clients some 12 find a descriptor. The rest are reset, the handler hears of it once an
    /// episode, and places that come free are taken again.
    @Test(.timeLimit(.minutes(1))) func descriptorLimitReached() async throws {
      let helper = try Helper("max=1024")
      #expect(try helper.ask("limit 12") == "ok")
      var accepted = 0
      for episode in 1...2 {
        let peers = try Peer.many(40, port: helper.port)
        let served = peers.filter { $0.echoes([1, 2, 3]) }
        // The limit is on numbers, of which there may be gaps below.
        #expect((10...16).contains(served.count), "\(served.count) served in episode \(episode)")
        accepted += served.count
        let refused = episode * 40 - accepted
        // A reset may reach the peer before it is counted.
        try await eventually("all refusals counted") { try helper.stats()["refused"] == refused }
        let stats = try helper.stats()
        #expect(stats["toldRefused"] == episode && stats["descriptorLimit"] == episode)
        peers.forEach { $0.close() }
        try await eventually("all gone") { try helper.stats()["open"] == 0 }
        // Whoever comes now is served, which also ends the episode.
        let one = try Peer(port: helper.port)
        #expect(one.echoes([4]))
        one.close()
        try await eventually("the one gone") { try helper.stats()["open"] == 0 }
      }
      #expect(try helper.ask("unlimit") == "ok")
      let end = try helper.end()
      #expect(end.status == 0 && end.words["descriptorsLeft"] == 0, "\(end.line)")
    }

    /// `connectionsMax` bounds all loops together, in both directions.
    @Test(.timeLimit(.minutes(1)), arguments: [1, 2])
    func connectionsMaxReached(loops: Int) async throws {
      try await Runtime.with(.init(eventLoops: loops, connectionsMax: 16)) { runtime in
        let recorder = Recorder()
        let listener = try await runtime.listen(on: .anyLocal, handler: recorder)
        let port = try #require(listener.address.port)
        for episode in 1...2 {
          let peers = try Peer.many(40, port: port)
          let served = peers.filter { $0.echoes([1, 2, 3]) }
          #expect(served.count == 16, "\(served.count) served in episode \(episode)")
          await #expect(throws: AloftError.self) {
            try await runtime.connect(to: listener.address, handler: Recorder())
          }
          peers.forEach { $0.close() }
          try await eventually("all gone") { runtime.statistics.open == 0 }
          // Places are free, and refusals told, when each loop is through with its turn.
          let passed = Locked(0)
          for loop in runtime.eventLoops {
            _ = try await loop.run {
              try loop.schedule(after: .milliseconds(1)) { passed.with { $0 += 1 } }
            }
          }
          try await eventually("a later turn of each") { passed.value == loops }
          // Each loop tells of its own episodes.
          let told = recorder.log.value.refused
          #expect((1...(loops * episode)).contains(told.count), "told \(told.count) times")
          #expect(told.allSatisfy { $0.code == .connectionLimit && $0.message.contains("16") })
        }
        let one = try Peer(port: port)
        #expect(one.echoes([4]))
      }
    }

    /// Connecting at the limit is answered with the limit.
    @Test(.timeLimit(.minutes(1))) func connectAtTheLimit() async throws {
      try await Runtime.with(.init(eventLoops: 1, connectionsMax: 1)) { runtime in
        let plain = try PlainListener()
        let address = SocketAddress("127.0.0.1", plain.port)
        let first = Recorder()
        _ = try await runtime.connect(to: address, handler: first)
        let error = await #expect(throws: AloftError.self) {
          try await runtime.connect(to: address, handler: Recorder())
        }
        #expect(error?.code == .connectionLimit && error?.message.contains("1") == true)
        #expect(first.log.value.opened.count == 1 && first.log.value.closed.isEmpty)
      }
    }

    /// The port belongs to a plain socket, or to another runtime of this process: an error that
    /// says so, after which the same runtime listens elsewhere, and there once the port is free.
    @Test(.timeLimit(.minutes(1)), arguments: [false, true])
    func portInUse(byRuntime: Bool) async throws {
      let other = try Runtime()
      let plain = try PlainListener()
      let theirs = try await other.listen(on: .anyLocal, handler: Recorder())
      let port = byRuntime ? try #require(theirs.address.port) : plain.port
      try await Runtime.with(.init(eventLoops: 2)) { runtime in
        // More often than there are listeners to be had: none is leaked, or waits for a busy loop.
        let isBusy: Locked<Bool> = .init(true)
        try runtime.eventLoops[1].execute { while isBusy.value { usleep(1_000) } }
        for _ in 0..<100 {
          let error = await #expect(throws: AloftError.self) {
            try await runtime.listen(on: .init("127.0.0.1", port), handler: Recorder())
          }
          #expect(error?.code == .system && error?.errno == EADDRINUSE)
          #expect(error?.message.contains("127.0.0.1:\(port)") == true)
        }
        isBusy.with { $0 = false }
        let elsewhere = try await runtime.listen(on: .anyLocal, handler: Recorder())
        #expect(try Peer(port: #require(elsewhere.address.port)).echoes([1]))
        await theirs.close()
        plain.close()
        _ = try await runtime.listen(on: .init("127.0.0.1", port), handler: Recorder())
        #expect(try Peer(port: port).echoes([2]))
      }
      await other.shutdown(within: .zero)
    }

    /// The 65th listener is one too many; closing one makes room.
    @Test(.timeLimit(.minutes(1))) func listenerLimit() async throws {
      try await Runtime.with { runtime in
        var listeners: [Listener] = []
        for _ in 0..<64 {
          listeners.append(try await runtime.listen(on: .anyLocal, handler: Recorder()))
        }
        let error = await #expect(throws: AloftError.self) {
          try await runtime.listen(on: .anyLocal, handler: Recorder())
        }
        #expect(error?.code == .listenerLimit && error?.message.contains("64") == true)
        await listeners[10].close()
        let again = try await runtime.listen(on: .anyLocal, handler: Recorder())
        #expect(try Peer(port: #require(again.address.port)).echoes([1]))
      }
    }
  }
}
