import Foundation

/// The folder of the programs and libraries that tests start and link. `script/test` names the
/// release build in `ALOFT_PRODUCTS`; otherwise they are those beside the test runner.
public let productsUnderTest: URL =
  ProcessInfo.processInfo.environment["ALOFT_PRODUCTS"].map { URL(fileURLWithPath: $0) }
  ?? URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath().deletingLastPathComponent()
