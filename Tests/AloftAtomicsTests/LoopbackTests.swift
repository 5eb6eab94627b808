import AloftSystem
import Testing

/// Which values of `Host` name this machine, whatever a name server says.
struct LoopbackTests {
  @Test(arguments: ["localhost", "LocalHost:80", "127.0.0.1", "127.8.0.2:1", "[::1]", "[::1]:80"])
  func local(host: String) { #expect(Loopback.isAuthority(host)) }

  @Test(arguments: [
    "", "0.0.0.0", "[::]:80", "10.0.0.1", "127.0.0.1.example", "localhost.example", "[localhost]",
    "example@localhost",
  ])
  func other(host: String) { #expect(!Loopback.isAuthority(host)) }
}
