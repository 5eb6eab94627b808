// swift-tools-version: 6.3
import PackageDescription

// A package of its own, because it takes minutes to compile: script/check clients --with-swift.
let package = Package(
  name: "swift-clients",
  dependencies: [
    .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1"),
    .package(url: "https://github.com/swift-server/async-http-client", from: "1.37.0"),
  ],
  targets: [
    .executableTarget(
      name: "swift-clients",
      dependencies: [
        .product(name: "AsyncHTTPClient", package: "async-http-client"),
        .product(name: "HummingbirdTesting", package: "hummingbird"),
      ])
  ]
)
