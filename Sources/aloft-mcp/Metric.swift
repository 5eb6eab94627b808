import AloftMCP
import Synchronization

/// A figure of a gateway.
struct Metric {
  let name: String
  let value: Int
  let help: String

  init(_ name: String, _ value: Int, _ help: String) {
    self.name = name
    self.value = value
    self.help = help
  }

  /// In the text format of Prometheus.
  var exposition: String {
    """
    # HELP aloft_mcp_\(name) \(help)
    # TYPE aloft_mcp_\(name) \(name.hasSuffix("_total") ? "counter" : "gauge")
    aloft_mcp_\(name) \(value)

    """
  }
}

extension Gateway {
  var metrics: [Metric] {
    let links = links
    func total(_ name: String, _ counter: borrowing Atomic<Int>, _ help: String) -> Metric {
      Metric("\(name)_total", counter.load(ordering: .relaxed), help)
    }
    return [
      Metric("sessions", sessions.count, "Sessions that are open."),
      Metric("processes", links.count(where: \.isReady), "Processes that serve clients."),
      Metric("spares", launcher.spareCount, "Processes that wait for a client."),
      Metric("calls", links.reduce(0) { $0 + $1.callCount }, "Requests that are under way."),
      total("calls", figures.calls, "Requests to the server."),
      total("calls_lost", figures.lost, "Requests that the server has not answered."),
      total("calls_repeated", figures.repeated, "Requests that a second process got, too."),
      total("restarts", figures.restarts, "Processes that ended by themselves."),
    ]
  }
}
