import AloftMCP

/// What the lists of a new process may depend on. Clients that agree in it get the same lists.
struct ListVariant: Hashable {
  /// What the probe declares to find out whether a server's lists depend on capabilities.
  static let commonCapabilities: JSON = [
    "roots": ["listChanged": true], "sampling": ["context": [:], "tools": [:]],
    "elicitation": ["form": [:], "url": [:]],
    "tasks": [
      "list": [:], "cancel": [:],
      "requests": ["sampling": ["createMessage": [:]], "elicitation": ["create": [:]]],
    ],
    "extensions": [
      Request.prefix + "ui": ["mimeTypes": ["text/html;profile=mcp-app"]],
      Request.prefix + "tasks": [:],
    ],
  ]
  /// Clients choose their capabilities, and variants are kept. Longer ones count as the common.
  private static let capabilityBytesMax: Int = 4 << 10

  let isModern: Bool
  let environment: PrincipalEnvironment
  private let capabilityBytes: [UInt8]

  init(isModern: Bool, environment: PrincipalEnvironment = .init(), capabilities: JSON? = nil) {
    self.isModern = isModern
    self.environment = environment
    let members: [JSON.Member] = capabilities?.asMembers ?? []
    let bytes: [UInt8] = JSON.object(members.sorted { $0.name < $1.name }).bytes
    capabilityBytes = bytes.count > Self.capabilityBytesMax ? Self.commonCapabilities.bytes : bytes
  }

  var capabilities: JSON { (try? JSONScanner.check(capabilityBytes)).map(JSON.text) ?? [:] }
  /// Whether it has neither variables nor capabilities.
  var isPlain: Bool { self == ListVariant(isModern: isModern) }

  /// The parameters of `initialize`; nil for a modern process.
  var handshake: JSON? {
    isModern ? .none : Translation.handshake.with("capabilities", capabilities)
  }

  /// The parameters of a request.
  var params: JSON? {
    isModern ? Translation.modern(params: nil).withMeta(Meta.capabilities, capabilities) : .none
  }

  /// Whether a client declares nothing beyond ``commonCapabilities``.
  static func areCommon(_ capabilities: JSON?) -> Bool {
    (capabilities?.asMembers ?? []).allSatisfy { name, value in
      let common: JSON? = commonCapabilities[name]
      guard name == "extensions" || name == "experimental" else { return common != nil }
      return value.asMembers.allSatisfy { common?[$0.name] != nil }
    }
  }
}
