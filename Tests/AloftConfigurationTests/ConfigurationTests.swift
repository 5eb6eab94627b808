import Aloft
import AloftConfiguration
import AloftNode
import Configuration
import Testing

/// Options from a configuration: those that are there, defaults for the rest, and what can't be.
struct ConfigurationTests {
  private func reader(_ values: [String: String]) -> ConfigReader {
    ConfigReader(provider: EnvironmentVariablesProvider(environmentVariables: values))
  }

  private static let least = [
    "NAME": "a", "DATA": "/var/lib/a", "KEYS": "a key of enough bytes,another of enough bytes",
  ]

  @Test("A runtime's options come from where the reader looks, and a runtime takes them")
  func runtime() async throws {
    let config = reader([
      "ALOFT_EVENT_LOOPS": "2", "ALOFT_CONNECTIONS_MAX": "64",
      "ALOFT_BUSY_POLL_MICROSECONDS": "50", "ALOFT_PRIVATE_DESCRIPTORS": "true",
    ])
    let options = Runtime.Options(config.scoped(to: "aloft"))
    #expect(options.eventLoops == 2 && options.connectionsMax == 64)
    #expect(options.busyPoll == .microseconds(50) && options.privateDescriptors)
    #expect(options.timersMax == Runtime.Options().timersMax)
    let runtime = try Runtime(options)
    #expect(runtime.eventLoops.count == 2)
    await runtime.shutdown(within: .zero)
    #expect(throws: AloftError.self) { try Runtime(.init(reader(["EVENT_LOOPS": "300"]))) }
  }

  @Test("A node's options, all of them and the least")
  func node() throws {
    var options = try NodeOptions(reader(Self.least))
    #expect(options.name == "a" && options.data == "/var/lib/a")
    #expect(
      options.keys == ["a key of enough bytes", "another of enough bytes"].map { Array($0.utf8) })
    #expect(options.role == .voter && options.timing == .standard && options.seeds.isEmpty)
    let more = [
      "LISTEN": "10.0.0.1:7000", "ADVERTISE": "[::1]:7001", "SEEDS": "10.0.0.2:1,10.0.0.3:2",
      "CLUSTER": "shop", "ZONE": "eu-1", "WEIGHT": "50", "ROLE": "witness", "TIMING": "relaxed",
      "PLAINTEXT_OFF_LOOPBACK": "true", "WRITE_WAIT_MAX": "500 ms", "LEND_ONLY_ATTACHED": "true",
    ]
    options = try NodeOptions(reader(Self.least.merging(more) { $1 }))
    #expect(options.listen == SocketAddress("10.0.0.1", 7_000))
    #expect(options.advertise == SocketAddress("::1", 7_001))
    #expect(options.seeds == [SocketAddress("10.0.0.2", 1), SocketAddress("10.0.0.3", 2)])
    #expect(options.cluster == "shop" && options.zone == "eu-1" && options.weight == 50)
    #expect(options.role == .witness && options.timing == .relaxed)
    #expect(options.plaintextOffLoopback && options.writeWaitMax == .milliseconds(500))
    #expect(options.lendsOnlyAttached)
  }

  @Test("A store's options")
  func store() throws {
    let least: [String: String] = ["KEYS": "a key of enough bytes", "STORE": "host=db"]
    var options = try NodeOptions(reader(least))
    #expect(options.storePasswordFile == nil && options.storeAllowsPlaintext == nil)
    let more: [String: String] = ["STORE_PASSWORD_FILE": "/run/password", "STORE_PLAINTEXT": "no"]
    options = try NodeOptions(reader(least.merging(more) { $1 }))
    #expect(options.storePasswordFile == "/run/password" && options.storeAllowsPlaintext == false)
  }

  @Test(
    "What can't be is told with its key",
    arguments: [
      ("LISTEN", "nowhere", "listen"), ("SEEDS", "10.0.0.1:1,unix:/a", "seeds"),
      ("WEIGHT", "70000", "weight"), ("ROLE", "king", "role"), ("TIMING", "soon", "timing"),
      ("SEEDS", "", "seeds"), ("WEIGHT", "heavy", "weight"), ("CLUSTER", " ", "cluster"),
      ("PLAINTEXT_OFF_LOOPBACK", "maybe", "plaintextOffLoopback"), ("KEYS", ",", "keys"),
      ("WRITE_WAIT_MAX", "500", "writeWaitMax"),
    ])
  func wrong(variable: String, value: String, key: String) throws {
    let failure = #expect(throws: ConfigurationFailure.self) {
      try NodeOptions(reader(Self.least.merging([variable: value]) { $1 }))
    }
    #expect(failure?.key == key)
  }

  @Test("Numbers, times and truth values in each form that people write")
  func forms() throws {
    let options = Runtime.Options(
      reader([
        "EVENT_LOOPS": " 2 ", "CONNECTIONS_MAX": "10k", "BUSY_POLL_MICROSECONDS": "1 ms",
        "PRIVATE_DESCRIPTORS": "on",
      ]))
    #expect(options.eventLoops == 2 && options.connectionsMax == 10_000)
    #expect(options.busyPoll == .milliseconds(1) && options.privateDescriptors)
    let more = ["SEEDS": "10.0.0.2:1, 10.0.0.3:2,", "PLAINTEXT_OFF_LOOPBACK": "YES", "ZONE": ""]
    let node = try NodeOptions(reader(Self.least.merging(more) { $1 }))
    #expect(node.seeds == [SocketAddress("10.0.0.2", 1), SocketAddress("10.0.0.3", 2)])
    #expect(node.plaintextOffLoopback && node.zone.isEmpty)
    // As a container's file of variables hands them on.
    let quoted = [
      "SEEDS": "\"10.0.0.2:1\", \u{201C}nodes.example:2\u{201D}", "ZONE": "\"east\"",
      "WEIGHT": "'50'", "TIMING": "\u{A0}Relaxed\r",
    ]
    let other = try NodeOptions(reader(Self.least.merging(quoted) { $1 }))
    #expect(other.seeds == [SocketAddress("10.0.0.2", 1), SocketAddress("nodes.example", 2)])
    #expect(other.zone == "east" && other.weight == 50 && other.timing == .relaxed)
  }

  @Test(
    "Keys are used without the quotation marks of a container's file",
    arguments: [
      ("\"a key of enough bytes\"", ["a key of enough bytes"]),
      (
        "'the first of two keys','the second of two'",
        ["the first of two keys", "the second of two"]
      ),
      (
        "\"the first of two keys, the second of two\"",
        ["the first of two keys", "the second of two"]
      ),
      ("\"with its marks\"", ["\"with its marks\""]),
      ("it's a key of a shop", ["it's a key of a shop"]),
    ])
  func quotedKeys(written: String, keys: [String]) throws {
    let options = try NodeOptions(reader(Self.least.merging(["KEYS": written]) { $1 }))
    #expect(options.keys == keys.map { Array($0.utf8) })
  }

  @Test("Typographic quotes are refused, and never give another key", arguments: ["KEYS", "ZONE"])
  func typographic(name: String) {
    let values = Self.least.merging([name: "\u{201C}a key of enough bytes\u{201D}"]) { $1 }
    let failure = #expect(throws: ConfigurationFailure.self) { try NodeOptions(reader(values)) }
    #expect(failure?.key == name.lowercased() && failure?.reason.contains("typographic") == true)
  }

  @Test("Values that a provider keeps as numbers and lists are read, and a list is no single value")
  func provided() throws {
    let values: [AbsoluteConfigKey: ConfigValue] = [
      "name": "a", "data": "/a",
      "keys": .init(.stringArray(["a key of enough bytes"]), isSecret: true),
      "weight": 50, "plaintextOffLoopback": true, "seeds": "10.0.0.2:1,10.0.0.3:2",
    ]
    let options = try NodeOptions(ConfigReader(provider: InMemoryProvider(values: values)))
    #expect(options.weight == 50 && options.plaintextOffLoopback && options.seeds.count == 2)
    let list = values.merging(["zone": .init(.stringArray(["a", "b"]), isSecret: false)]) { $1 }
    let failure = #expect(throws: ConfigurationFailure.self) {
      try NodeOptions(ConfigReader(provider: InMemoryProvider(values: list)))
    }
    #expect(failure?.key == "zone")
  }

  @Test(
    "A runtime's option that can't be read isn't its default: the runtime says which it is",
    arguments: [
      ("EVENT_LOOPS", "two", "eventLoops"), ("CONNECTIONS_MAX", "100,000", "connectionsMax"),
      ("PRIVATE_DESCRIPTORS", "maybe", "privateDescriptors"),
      ("BUSY_POLL_MICROSECONDS", "soon", "busyPollMicroseconds"), ("TIMERS_MAX", "", "timersMax"),
    ])
  func misread(variable: String, value: String, key: String) {
    let failure = #expect(throws: AloftError.self) {
      try Runtime(Runtime.Options(reader([variable: value])))
    }
    #expect(failure?.description.contains(key) == true, "\(String(describing: failure))")
  }

  @Test("What there has to be is missed", arguments: ["NAME", "DATA", "KEYS"])
  func missing(variable: String) {
    var values = Self.least
    values[variable] = nil
    #expect(throws: (any Error).self) { try NodeOptions(reader(values)) }
  }
}
