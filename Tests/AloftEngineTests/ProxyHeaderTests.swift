import AloftAtomics
import AloftEngine
import AloftSimRandom
import Testing

@Suite struct ProxyHeaderTests {
  static func binary(_ command: UInt8, _ family: UInt8, _ block: [UInt8]) -> [UInt8] {
    let length: [UInt8] = [UInt8(block.count >> 8), UInt8(block.count & 255)]
    return Array("\r\n\r\n\0\r\nQUIT\n".utf8) + [command, family] + length + block
  }

  private static func addresses(_ header: [UInt8]) -> String {
    guard case .complete(header.count, let found) = ProxyHeader.parse(header) else { return "bad" }
    guard let found else { return "none" }
    return "\(found.source) \(found.destination)"
  }

  @Test(arguments: [
    ("PROXY TCP4 192.0.2.1 192.0.2.2 56324 443\r\n", "192.0.2.1:56324 192.0.2.2:443"),
    ("PROXY TCP6 2001:DB8:0::1 ::1 0 65535\r\n", "[2001:db8::1]:0 [::1]:65535"),
    ("PROXY UNKNOWN\r\n", "none"),
    ("PROXY UNKNOWN " + String(repeating: "x", count: 91) + "\r\n", "none"),
  ])
  func validLines(line: String, expected: String) {
    #expect(Self.addresses(Array(line.utf8)) == expected)
  }

  @Test(arguments: [
    "GET", "proxy ", "PROXY \r\n", "PROXY UNKNOWNS\r\n", "PROXY UDP4 1.1.1.1 2.2.2.2 1 2\r\n",
    "PROXY TCP4 1.1.1.1 2.2.2.2 1\r\n", "PROXY TCP4 1.1.1.1 2.2.2.2 1 2 \r\n",
    "PROXY TCP4  1.1.1.1 2.2.2.2 1 2\r\n", "PROXY TCP4 01.1.1.1 2.2.2.2 1 2\r\n",
    "PROXY TCP4 1.1.1.1 2.2.2.2 01 2\r\n", "PROXY TCP4 1.1.1.1 2.2.2.2 +1 2\r\n",
    "PROXY TCP4 1.1.1.1 2.2.2.2 1 65536\r\n", "PROXY TCP4 ::1 ::1 1 2\r\n",
    "PROXY TCP6 1.1.1.1 2.2.2.2 1 2\r\n", "PROXY TCP4 1.1.1.1\0 2.2.2.2 1 2\r\n",
    "PROXY TCP4 1.1.1.1 2.2.2.2 1 2\n\r\n",
    "PROXY UNKNOWN " + String(repeating: "x", count: 92) + "\r\n",
  ])
  func invalidLines(line: String) { #expect(ProxyHeader.parse(Array(line.utf8)) == .invalid) }

  @Test func binaryHeaders() {
    let four: [UInt8] = [192, 0, 2, 1, 192, 0, 2, 2, 1, 0, 0, 80]
    #expect(Self.addresses(Self.binary(0x21, 0x11, four)) == "192.0.2.1:256 192.0.2.2:80")
    var six: [UInt8] = [UInt8](repeating: 0, count: 36)
    (six[0], six[15], six[31], six[33], six[35]) = (0x20, 1, 2, 3, 4)
    #expect(Self.addresses(Self.binary(0x21, 0x21, six)) == "[2000::1]:3 [::2]:4")
    var paths: [UInt8] = [UInt8](repeating: 0, count: 216)
    (paths[0], paths[108]) = (97, 98)
    #expect(Self.addresses(Self.binary(0x21, 0x31, paths)) == "unix:a unix:b")
    for header in [Self.binary(0x20, 0xFF, four), Self.binary(0x21, 0, [])] {
      #expect(Self.addresses(header) == "none")
    }
    #expect(Self.addresses(Self.binary(0x21, 0x12, four)) == "none")
    let wrong: [(UInt8, UInt8)] = [
      (0x11, 0x11), (0x22, 0x11), (0x21, 0x41), (0x21, 0x13), (0x21, 0x21),
    ]
    for (command, family) in wrong {
      #expect(ProxyHeader.parse(Self.binary(command, family, four)) == .invalid)
    }
  }

  @Test(
    "A header is read back; of a mutated one, the verdict doesn't depend on how it is cut",
    arguments: 1...4 as ClosedRange<UInt64>)
  func property(seed: UInt64) {
    var random = SimRandom(seed: seed)
    func drawn(_ count: Int) -> [UInt8] { (0..<count).map { _ in UInt8(random.below(256)) } }
    for _ in 0..<150 {
      let block: [UInt8] = drawn(12 + random.below(20))
      let hosts: [String] = [block[0..<4], block[4..<8]].map { (bytes: ArraySlice<UInt8>) in
        bytes.map { String($0) }.joined(separator: ".")
      }
      let ports: [Int] = [8, 10].map { (at: Int) in Int(block[at]) * 256 + Int(block[at + 1]) }
      let line: String = "PROXY TCP4 \(hosts[0]) \(hosts[1]) \(ports[0]) \(ports[1])\r\n"
      var bytes: [UInt8] = random.chance(50) ? Array(line.utf8) : Self.binary(0x21, 0x11, block)
      #expect(Self.addresses(bytes) == "\(hosts[0]):\(ports[0]) \(hosts[1]):\(ports[1])")
      bytes += drawn(random.below(80))
      for _ in 0..<random.below(3) {
        let place: Int = random.below(bytes.count)
        bytes.replaceSubrange(place...place, with: drawn(random.below(3)))
      }
      var verdict: ProxyHeader = .incomplete
      for count in 0...bytes.count {
        let next: ProxyHeader = ProxyHeader.parse(Array(bytes[..<count]))
        if verdict != .incomplete {
          #expect(next == verdict, "\(bytes)")
        } else if case .complete(let length, _) = next {
          #expect(length == count, "\(bytes)")
        }
        verdict = next
      }
    }
  }

  @Test func trustedPeers() throws {
    let proxies = try TrustedProxies(["10.0.0.0/9", "192.0.2.7", "fe80::/10", "::1"])
    for host in ["10.127.255.255", "::ffff:10.0.0.1", "192.0.2.7", "fe80::5%eth0", "::1"] {
      #expect(proxies.contains(SocketAddress(host, 1)), "\(host)")
    }
    for host in ["10.128.0.0", "192.0.2.8", "::10.0.0.1", "fec0::1", "0.0.0.1"] {
      #expect(!proxies.contains(SocketAddress(host, 1)), "\(host)")
    }
    #expect(!proxies.contains(.unix(path: "")))
    #expect(try TrustedProxies(["unix"]).contains(.unix(path: "")))
    #expect(try !TrustedProxies(["0.0.0.0/0"]).contains(SocketAddress("::1", 1)))
    #expect(try TrustedProxies(["::/0"]).contains(SocketAddress("::1", 1)))
  }

  @Test(arguments: ["", "proxy.test", "10.0.0.0/33", "10.0.0.0/", "::/-1", "10.0.0.1/8", "10/8"])
  func invalidEntries(entry: String) {
    var options = ConnectionOptions()
    options.trustedProxies = [entry]
    let error = #expect(throws: AloftError.self) { try options.validated() }
    #expect(error?.message.contains("trustedProxies has \"\(entry)\"") == true)
  }
}
