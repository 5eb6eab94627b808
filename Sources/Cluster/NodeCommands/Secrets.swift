import AloftLinks
import AloftSystem
import AloftCluster
import AloftNode

/// The files with keys and certificates, which are read at the start and again at `reload`.
struct Secrets: Sendable {
  let keyFile: String
  /// The files with the certificate, its key and the authorities; empty for none.
  let certificates: [String]
  /// The contents of those that are pipes, which can be read only once: `<(pass show key)`.
  private var piped: [String: [UInt8]] = [:]

  init(keyFile: String, certificates: [String?]) throws {
    self.keyFile = keyFile
    self.certificates = certificates.compactMap { $0 }
    guard self.certificates.isEmpty || self.certificates.count == 3 else {
      throw UserError("TLS needs all of --certificate, --private-key and --authorities")
    }
    for path in [keyFile] + self.certificates where OperatorFile.isPipe(path) {
      piped[path] = try piped[path] ?? OperatorFile.bytes(path)
    }
  }

  private func bytes(_ path: String) throws -> [UInt8] {
    let bytes = try piped[path] ?? OperatorFile.bytes(path)
    if bytes.isEmpty, OperatorFile.isPipe(path) {
      throw UserError("\(path) is a pipe, and nothing is left in it: a file can be read again")
    }
    return bytes
  }

  /// One key a line: spaces around it, line ends and lines that begin with # are ignored. A binary
  /// file is one key, unchanged.
  func keys() throws -> [[UInt8]] {
    let bytes = try bytes(keyFile)
    guard !bytes.isEmpty else { throw UserError("the key file \(keyFile) is empty") }
    func lines(_ text: PlainText) -> [String] {
      text.lines.filter { !$0.isEmpty && !$0.isComment }.map(\.text)
    }
    let keys: [String]
    switch KeyFileFormat(bytes) {
    case .binary: return [bytes]
    case .text(let text): keys = lines(text)
    case .otherCodePage(let text):
      keys = lines(text)
      guard !keys.joined().unicodeScalars.contains("\u{FFFD}") else {
        throw UserError("the key file \(keyFile) is in another code page: save it as UTF-8")
      }
    }
    guard !keys.isEmpty else { throw UserError("there is no key in \(keyFile)") }
    for (index, key) in keys.enumerated() { try check(key, "key \(index + 1) of \(keyFile)") }
    return keys.map { Array($0.utf8) }
  }

  /// Lines of another file would be accepted as keys, but aren't secret.
  private func check(_ key: String, _ place: String) throws {
    guard !key.contains("-----BEGIN"), !key.contains("-----END") else {
      throw UserError("\(keyFile) contains certificates or their keys, not the cluster's key")
    }
    if let equals = key.firstIndex(of: "="), key.index(after: equals) != key.endIndex,
      OptionNames.option(String(PlainText.Line.trimmed(key[..<equals]))) != nil
    {
      throw UserError("\(keyFile) contains options, not the cluster's key")
    }
    let words = key.split { $0.isWhitespace }
    if words.count > 1, words[1].hasPrefix("#"), words[0].utf8.count >= 16 {
      throw UserError("\(place) is followed by a comment: a comment needs a line of its own")
    }
  }

  func tls() throws -> NodeOptions.TLS? {
    if certificates.isEmpty { return nil }
    return .init(
      certificate: try bytes(certificates[0]), privateKey: try bytes(certificates[1]),
      authorities: try bytes(certificates[2]))
  }

  /// Checks the files before anything is started.
  func check() throws {
    do {
      try Credentials.check(keys: keys(), tls: tls()?.inner)
    } catch let error as LinkError {
      throw UserError("\(error)")
    }
  }

  /// Keys that may be wrong, and files of secrets that every user of this machine can read.
  var warnings: [String] { doubts + readable }

  /// Keys with quotation marks, which are probably not meant to be part of them.
  var doubts: [String] {
    let keys = (try? keys()) ?? []
    return keys.indices.filter {
      let key: String = String(validating: keys[$0], as: UTF8.self) ?? ""
      return [key.first, key.last].allSatisfy { $0.map(Written.isQuotationMark) == true }
    }.map {
      "key \($0 + 1) of \(keyFile) has quotation marks around it, which count as a part of the "
        + "key: write it without them, on all nodes"
    }
  }

  private var readable: [String] {
    ([keyFile] + certificates.dropFirst().prefix(1)).filter(OperatorFile.isForEverybody)
      .map { "\($0) can be read by every user of this machine: run `\(Self.restricting($0))`" }
  }

  /// The command that takes a file from other users, and leaves it readable for this process.
  private static func restricting(_ path: String) -> String {
    var status = stat()
    guard unsafe stat(path, &status) == 0, geteuid() != 0, status.st_uid != geteuid() else {
      return "chmod o= \(path)"
    }
    return "chgrp \(getegid()) \(path) && chmod o=,g=r \(path)"
  }

  /// Reads all of them again, and makes the node use them from now on.
  /// - Returns: the certificates, if there are any.
  func reload(_ node: Node) async throws -> NodeOptions.TLS? {
    var now = self
    now.piped = [:]
    try await node.setKeys(now.keys())
    guard let tls: NodeOptions.TLS = try now.tls() else { return nil }
    try await node.setCertificates(tls)
    return tls
  }
}
