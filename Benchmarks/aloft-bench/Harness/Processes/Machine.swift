import CBenchLoad
import Foundation

/// What this machine allows, read and never assumed.
package struct Machine {
  package var cores: [Int]
  /// The hard limit of descriptors per process; the soft one is raised to it.
  package var descriptorsMax: Int
  /// What one reading of the clock costs: it is in every latency below.
  var clockCostNanoseconds: Double
  package var executable: String

  package static func read() -> Machine {
    var cores = [Int32](repeating: 0, count: 1024)
    let count = Int(bench_cores(&cores, Int32(cores.count)))
    let path = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? ""
    return Machine(
      cores: cores.prefix(count).map(Int.init),
      descriptorsMax: Int(clamping: bench_descriptors_raise()),
      clockCostNanoseconds: bench_clock_cost_ns(1_000_000),
      executable: path)
  }

  /// Whether servers and loads keep to a core of their own, where there are two.
  package var pins = true
  package var serverCore: Int? { pins && cores.count > 1 ? cores.first : nil }
  package var loadCore: Int? { pins && cores.count > 1 ? cores.last : nil }

  /// A program built beside this one.
  package func sibling(_ name: String) -> String {
    URL(fileURLWithPath: executable).deletingLastPathComponent().appendingPathComponent(name).path
  }

  /// The checkout that this program was built in, found by looking upward; nil elsewhere.
  package var checkout: String? {
    var folder = URL(fileURLWithPath: executable)
    while folder.path != "/" {
      folder.deleteLastPathComponent()
      let peers = folder.appendingPathComponent("Benchmarks/peers").path
      if FileManager.default.fileExists(atPath: peers) { return folder.path }
    }
    return nil
  }

  /// Says how to get a missing program. `command` adds it, but only in a checkout.
  package func advice(_ command: String) -> String {
    checkout == nil ? "an installed bench doesn't include it" : "`\(command)` adds it"
  }

  /// The folder of what `script/peers` has compiled. An installed bench has it beside itself.
  package var peers: String {
    let installed = sibling("peers")
    if FileManager.default.fileExists(atPath: installed) { return installed }
    return (checkout ?? ".") + "/.build/peers"
  }

  var summary: String {
    (cores.count > 1 ? "servers run on core \(cores[0]), their load on core \(cores.last!); " : "")
      + "a process may have \(descriptorsMax) descriptors"
  }
}
