// swift-tools-version: 6.3
import PackageDescription

// A separate package, like any service that uses Aloft, so that Aloft itself needs no web server.
let package = Package(
  name: "example-hummingbird",
  dependencies: [
    .package(name: "aloft", path: "../../.."),
    .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1"),
  ],
  targets: [
    .executableTarget(
      name: "example-hummingbird",
      dependencies: [
        .product(name: "Aloft", package: "aloft"),
        .product(name: "AloftNode", package: "aloft"),
        .product(name: "AloftService", package: "aloft"),
        .product(name: "Hummingbird", package: "hummingbird"),
      ],
      swiftSettings: [.treatAllWarnings(as: .error)])
  ]
)
