import Foundation
import Testing

import struct AloftClientCore.ClientToken

/// Files as people, Windows and editors save them: each kind that `aloft-node` reads, in each form,
/// says the same as the plain one, or is refused with what is wrong with it.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct SavedFileStories {
  struct Form: CustomTestStringConvertible, Sendable {
    let testDescription: String
    let saved: @Sendable (String) throws -> Data
    init(_ name: String, _ saved: @escaping @Sendable (String) throws -> Data) {
      testDescription = name
      self.saved = saved
    }

    /// A change of the text, saved as UTF-8.
    init(_ name: String, text change: @escaping @Sendable (String) -> String) {
      self.init(name) { Data(change($0).utf8) }
    }
  }

  private static func wide(_ text: String, isBig: Bool) -> Data {
    Data(
      text.utf16.flatMap { unit in
        let (high, low) = (UInt8(unit >> 8), UInt8(unit & 0xFF))
        return isBig ? [high, low] : [low, high]
      })
  }

  private static func lines(
    _ text: String, _ change: (String) -> String
  ) -> String {
    text.split(separator: "\n", omittingEmptySubsequences: false).map { change(String($0)) }
      .joined(separator: "\n")
  }

  static let forms = [
    Form("UTF-8 with a mark", text: { "\u{FEFF}" + $0 }),
    Form("UTF-16, the least byte first") { wide("\u{FEFF}" + $0, isBig: false) },
    Form("UTF-16, the greatest byte first") { wide("\u{FEFF}" + $0, isBig: true) },
    Form("UTF-16 without a mark, the least byte first") { wide($0, isBig: false) },
    Form("UTF-16 without a mark, the greatest byte first") { wide($0, isBig: true) },
    Form("Latin-1") { try #require($0.data(using: .isoLatin1)) },
    Form("Windows' line ends", text: { $0.replacing("\n", with: "\r\n") }),
    Form("an old Mac's line ends", text: { $0.replacing("\n", with: "\r") }),
    Form("no end of the last line", text: { String($0.dropLast()) }),
    Form("an end of file by Ctrl-Z", text: { $0 + "\u{1A}" }),
    Form("empty lines", text: { "\n\n" + $0.replacing("\n", with: "\n\n \n") }),
    Form("spaces and tabs around lines", text: { lines($0) { " \t\($0)\t " } }),
    Form("no-break spaces around lines", text: { lines($0) { "\u{A0}\($0)\u{A0}" } }),
  ]

  /// What is read, each with a comment that Latin-1 writes otherwise.
  private struct Place {
    let files: NodeFiles
    var options = "# für uns\nzone = east\nweight = 50\nseeds = 10.0.0.1:1, a.example:2\n"
    var key = "# für uns\n6f2a17c3d05e4b9088aa1c27e9d3b641\n"
    var certificate: String
    var privateKey: String
    var authorities: String

    init() throws {
      files = try NodeFiles()
      let script = """
        cd "$0" && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
          -keyout key.pem -out certificate.pem -subj /CN=a -days 2
        """
      let process = Process()
      process.executableURL = URL(fileURLWithPath: "/bin/sh")
      let folder = files.data("pem")
      try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
      process.arguments = ["-c", script, folder]
      process.standardError = FileHandle.nullDevice
      try process.run()
      process.waitUntilExit()
      certificate =
        "für uns\n" + (try String(contentsOfFile: folder + "/certificate.pem", encoding: .utf8))
      privateKey = "für uns\n" + (try String(contentsOfFile: folder + "/key.pem", encoding: .utf8))
      authorities = certificate
    }

    /// What `check-config` and `token` say of them.
    func said(_ kind: Kind?, _ form: Form?) throws -> Program.Outcome {
      func path(_ this: Kind, _ text: String) throws -> String {
        let path = files.data("\(this)")
        let data = try this == kind ? form?.saved(text) : nil
        try (data ?? Data(text.utf8)).write(to: URL(fileURLWithPath: path))
        return path
      }
      let key = try path(.key, key)
      let checked = try Program.run(
        [
          "check-config", "--name", "a", "--data", files.data("a"), "--key-file", key,
          "--config", path(.options, options), "--certificate", path(.certificate, certificate),
          "--private-key", path(.privateKey, privateKey),
          "--authorities", path(.authorities, authorities),
        ])
      guard kind == .key else { return checked }
      let token = try Program.run(["token", "--principal", "ann", "--key-file", key])
      return Program.Outcome(
        status: max(token.status, checked.status), output: token.output + checked.output,
        errors: token.errors + checked.errors)
    }
  }

  enum Kind: CaseIterable {
    case options, key, certificate, privateKey, authorities

    func refuses(_ form: Form) -> Bool {
      switch self {
      case .options: ["UTF-16 without", "Latin-1"].contains { form.testDescription.hasPrefix($0) }
      case .key: false
      default: form.testDescription.hasPrefix("UTF-16")
      }
    }
  }

  @Test("How a file was saved makes no difference, or is named", arguments: Kind.allCases)
  func saved(kind: Kind) throws {
    let place = try Place()
    let plain = try place.said(kind, nil)
    #expect(plain.status == 0 && plain.output.contains("encrypted"), "\(plain.errors)")
    for form in Self.forms {
      let said = try place.said(kind, form)
      #expect(
        kind.refuses(form)
          ? said.status != 0 && said.errors.contains("save it as UTF-8")
          : said.status == 0 && said.output == plain.output,
        "\(form.testDescription): \(said.errors)\(said.output)")
    }
  }

  @Test(
    "A value is the same in each way to write it",
    arguments: [
      "zone = \"east\"", "zone = 'east'", "ZONE = east", "Zone=east",
      "zone\u{A0}=\u{A0}east", "zone\t=\teast", "zone = east  # rack",
      "zone = \"east\" # x",
      "zone = east\nzone = east", "ALOFT_NODE_ZONE = east", "--zone = east",
    ])
  func written(line: String) throws {
    var place = try Place()
    let plain = try place.said(nil, nil).output
    place.options = place.options.replacing("zone = east", with: line)
    let said = try place.said(nil, nil)
    #expect(said.output == plain, "\(said.errors)")
  }

  @Test(
    "Typographic quotes are refused, unless straight ones make them a part of the value",
    arguments: [
      "\u{201C}east\u{201D}", "\u{201E}east\u{201C}", "\u{AB}east\u{BB}", "\u{2018}east\u{2019}",
    ])
  func typographic(value: String) throws {
    let files = try NodeFiles()
    let path = files.data("conf")
    let words = [
      "check-config", "--name", "a", "--data", files.data("a"), "--key-file", files.keyPath,
    ]
    for (written, isRefused) in [(value, true), ("\"\(value)\"", false)] {
      try Data("zone = \(written) # x\n".utf8).write(to: URL(fileURLWithPath: path))
      for said in [
        try Program.run(words + ["--config", path]),
        try Program.run(words, ["ALOFT_NODE_ZONE": written]),
      ] {
        #expect(
          isRefused
            ? said.status != 0 && said.errors.contains("typographic quotation mark")
            : said.output.contains(" \(value)\n"), "\(said.errors)")
      }
    }
  }

  @Test("A key file's bytes give the key that they have always given")
  func keys() throws {
    let files = try NodeFiles()
    let letters = "6f2a17c3d05e4b9088aa1c27e9d3b641"
    let high = Array(UInt8(0xA0)..<0xC0)
    // Random bytes that happen to be UTF-16 without a mark.
    let wide = "a" + String(repeating: "\u{4E2D}", count: 15)
    let quoted = "\u{201C}\(letters)\u{201D}"
    let cases: [(file: [UInt8], key: [UInt8])] = [
      (high, high), ([1] + letters.utf8, [1] + letters.utf8),
      ([0x23] + high + [0x0A] + high, [0x23] + high + [0x0A] + high),
      ([0xFF, 0xFE, 0, 0xD8] + high, [0xFF, 0xFE, 0, 0xD8] + high),
      ([0x61, 0, 1, 0] + high, [0x61, 0, 1, 0] + high),
      (Array(Self.wide(wide, isBig: false)), Array(wide.utf8)),
      (Array(Self.wide(wide, isBig: true)), Array(wide.utf8)),
      ([0x23, 0xFC, 0x0A] + letters.utf8, Array(letters.utf8)),
      (Array("\(quoted)\r\n".utf8), Array(quoted.utf8)),
    ]
    for (file, key) in cases {
      try Data(file).write(to: URL(fileURLWithPath: files.keyPath))
      let said = try Program.run(["token", "--principal", "ann", "--key-file", files.keyPath])
      let token = try #require(ClientToken(text: said.output), "\(file): \(said.errors)")
      #expect(token == ClientToken(principal: "ann", expiry: token.expiry, key: key), "\(file)")
    }
  }

  @Test(
    "A list of seeds is the same in each way to write it",
    arguments: [
      "10.0.0.1:1,a.example:2", "10.0.0.1:1, a.example:2,", "10.0.0.1:1; a.example:2",
      "10.0.0.1:1 a.example:2", "\"10.0.0.1:1\", \"a.example:2\"", "10.0.0.1:1,\u{A0}a.example:2",
      "\u{201C}10.0.0.1:1\u{201D}, \u{201C}a.example:2\u{201D}", "\"10.0.0.1:1, a.example:2\"",
      "\u{FEFF}10.0.0.1:1,\ta.example:2\r",
    ])
  func seeds(list: String) throws {
    let files = try NodeFiles()
    let path = files.data("conf")
    try Data("seeds = \(list)\n".utf8).write(to: URL(fileURLWithPath: path))
    let words =
      ["check-config", "--name", "a", "--data", files.data("a")]
      + ["--key-file", files.keyPath]
    for said in [
      try Program.run(words + ["--config", path]), try Program.run(words + ["--seeds", list]),
      try Program.run(words, ["ALOFT_NODE_SEEDS": list]),
    ] {
      #expect(said.output.contains(" 10.0.0.1:1,a.example:2\n"), "\(said.errors)")
    }
  }

  @Test("What has been misread would be told: a value in another code page, a key in quotes")
  func told() throws {
    var place = try Place()
    let latin = try #require(Self.forms.first { $0.testDescription == "Latin-1" })
    place.options = "zone = öst\n"
    let zone = try place.said(.options, latin)
    #expect(zone.status != 0 && zone.errors.contains("such as Windows-1252"))
    place = try Place()
    place.key = "ein Schlüssel für alle Knoten\n"
    let key = try place.said(.key, latin)
    #expect(key.status != 0 && key.errors.contains("is in another code page: save it as UTF-8"))
    for quoted in ["\"%\"", "\u{201C}%\u{201D}", "'%'"] {
      place.key = quoted.replacing("%", with: "6f2a17c3d05e4b9088aa1c27e9d3b641") + "\n"
      let said = try place.said(nil, nil)
      #expect(said.status == 0 && said.errors.contains("key 1 of "), "\(said.errors)")
      #expect(said.errors.contains("quotation marks") && !said.errors.contains("6f2a"))
    }
    place = try Place()
    place.certificate = place.certificate.replacing("-----", with: "\u{2014}\u{2014}-")
    let certificate = try place.said(nil, nil)
    #expect(certificate.status != 0 && certificate.errors.contains("is damaged at line 2"))
  }
}
