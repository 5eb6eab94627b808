/// Says which servers the listener waits for, if they take long enough for somebody to wonder.
struct StartProgress {
  private static let pause: Duration = .seconds(2)

  private var dueAt: Duration = .milliseconds(500)
  private var lastLine: String = ""

  mutating func report(_ servers: [Upstream], now: Duration) {
    guard now >= dueAt else { return }
    let awaited: [String] = servers.filter(\.isStarting).compactMap { server in
      server.probeStep.map { "\(server.label) (\($0))" }
    }
    let line: String = "not listening yet: waiting for \(awaited.joined(separator: ", "))"
    guard !awaited.isEmpty, line != lastLine else { return }
    say(line)
    lastLine = line
    dueAt = now + Self.pause
  }
}
