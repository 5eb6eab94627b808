package import AloftMCP

/// The servers in a file of Claude Desktop, Claude Code, VS Code or Cursor.
package struct ServerFile: Sendable {
  /// An entry that can't be served.
  struct Refusal: Sendable {
    let name: String
    let reason: String
    /// It has a restriction that can't be applied, so not even its former version may run.
    var isWithheld: Bool = false
  }

  package private(set) var servers: [ServerDefinition] = []
  private(set) var refused: [Refusal] = []
  /// By the name that is served. Rules may name disabled and refused entries, too.
  private(set) var entries: [String: ServerEntry] = [:]
  /// Sentences about what is written, and may not have the effect that was meant.
  package private(set) var warnings: [String] = []

  /// A single server, given as a line for the shell.
  init(command: String) {
    var server = ServerDefinition(
      name: ServerDefinition.soleName, words: ["/bin/sh", "-c", command])
    server.inheritsAll = true
    servers = [server]
    entries[ServerDefinition.soleName] = ServerEntry(name: ServerDefinition.soleName)
  }

  package init(_ file: JSONText, from path: String, _ variables: Variables) throws(Complaint) {
    // VS Code's settings.json has it all within "mcp".
    let top: JSONText = file["mcp"]?["servers"] == nil ? file : file["mcp"] ?? file
    let lists: [JSONText] = [top["mcpServers"], top["servers"]].compactMap { $0 }
    guard !lists.isEmpty, lists.allSatisfy({ $0.kind == .object }) else {
      throw Complaint("\(path) must have an object \"mcpServers\" or \"servers\"")
    }
    var variables: Variables = variables
    for input in top["inputs"]?.elements ?? [] {
      if let id = input["id"]?.string { variables.inputs[id] = input["default"]?.string }
    }
    let entries: [(name: String, value: JSONText)] = lists.flatMap(\.members)
    // Of two entries with one name the editors take the last.
    let last = Dictionary(zip(entries.map(\.name), entries.indices)) { $1 }
    let beside: [UnknownMembers.Member] = UnknownMembers.beside(entriesOf: file)
    for (index, (title, entry)) in entries.enumerated() where last[title] == index {
      add(title, entry, beside: beside, variables)
    }
    let applied = Set(self.entries.values.flatMap(\.filters).filter(\.isOfFile).map(\.key))
    warnings += applied.sorted().map { "\(path): \"\($0)\" is taken to restrict servers' tools" }
    let shadowed: [String] = (top["mcpServers"]?.members ?? []).map(\.name).filter {
      top["servers"]?[$0] != nil
    }
    warnings += (UnknownMembers.repeated(in: file) + shadowed).map {
      "\(path): \"\($0)\" is there twice: keep one"
    }
  }

  private mutating func add(
    _ title: String, _ json: JSONText, beside members: [UnknownMembers.Member],
    _ variables: Variables
  ) {
    var entry = ServerEntry(title: title, json)
    let owner: String = "server '\(title)'"
    let isOff: Bool = json["disabled"]?.boolean == true || json["enabled"]?.boolean == false
    let (spare, unknown) = (UnknownMembers.unused(inEntry: json), UnknownMembers.all(inEntry: json))
    let unused: [String] = spare.filter { !unknown.contains($0) } + (isOff ? unknown : [])
    if !unused.isEmpty {
      warnings.append(
        "\(owner): without effect: \(UnknownMembers.listed(unused)); correct or remove")
    }
    if isOff {
      if entries[entry.name] == nil { entries[entry.name] = entry }
      return
    }
    let defined = Result<ServerDefinition, Complaint> { () throws(Complaint) in
      try definition(title, json, variables)
    }
    let beside = FileRestrictions(of: entry, definedAs: try? defined.get(), by: members)
    entry.add(beside.filters)
    if let fault = EntryRestrictions.fault(of: json) ?? beside.fault {
      refused.append(Refusal(name: title, reason: fault, isWithheld: true))
      if entries[entry.name] == nil { entries[entry.name] = entry }
      return
    }
    let isTaken: Bool = servers.contains { $0.name == entry.name }
    do throws(Complaint) {
      var server: ServerDefinition = try defined.get()
      server.settings = try ProcessSettings(json)
      servers.append(server)
      warnings += UnresolvedReferences.warnings(about: server, of: owner, entry: json.text)
    } catch {
      refused.append(Refusal(name: title, reason: error.description))
      entry.isRefused = true
    }
    if !isTaken { entries[entry.name] = entry }
  }

  /// Refuses the entries that ask for a sign-in, unless the policy has headers in its place.
  mutating func refuseSignIns(without policy: Policy?) {
    for server in servers where server.remote?.needsCredentials == true {
      guard let entry = entries[server.name], policy?.hasHeaders(for: entry) != true else {
        continue
      }
      servers.removeAll { $0.name == server.name }
      refused.append(Refusal(name: entry.title ?? entry.name, reason: RemoteServer.oauthAdvice))
      entries[server.name]?.isRefused = true
    }
  }

  mutating func inheritFilters(from former: ServerFile) {
    for (name, entry) in former.entries { entries[name]?.inheritFilters(from: entry) }
  }

  /// Without the servers and tools that a newer file takes away, and with nothing that it adds.
  func restricted(by newer: ServerFile) -> ServerFile {
    // By title, because rules may name a server so.
    let titles: Set<String?> = Set(newer.servers.map { newer.entries[$0.name]?.title })
      .union(newer.refused.filter { !$0.isWithheld }.map(\.name))
    var file: ServerFile = self
    file.servers.removeAll { !titles.contains(entries[$0.name]?.title) }
    file.refused.removeAll { !titles.contains($0.name) }
    for (name, entry) in newer.entries { file.entries[name]?.add(entry.filters) }
    return file
  }

  private func definition(
    _ title: String, _ entry: JSONText, _ variables: Variables
  ) throws(Complaint) -> ServerDefinition {
    func member(_ name: String) -> JSONText? {
      entry[name].flatMap { $0.kind == .null || $0.string == "" ? nil : $0 }
    }
    let name: String = ServerDefinition.name(for: title)
    guard !name.isEmpty else { throw Complaint("its name needs an ASCII letter or digit") }
    guard !servers.contains(where: { $0.name == name }) else {
      throw Complaint("an earlier entry is served as '\(name)' already: rename one")
    }
    func fileVariables() throws(Complaint) -> [String: String] {
      guard let file = member("envFile") else { return [:] }
      let path: String = variables.path(try variables.text(file, "\"envFile\""))
      return try EnvironmentFile.read(
        CommentedJSON.text(at: path), from: path, environment: variables.environment)
    }
    guard let command = member("command") else {
      var all: Variables = variables
      do throws(Complaint) { all.environment.merge(try fileVariables()) { $1 } } catch {
        // An entry that needs nothing of the file is served without it.
        guard (try? RemoteServer(entry, variables)) != nil else { throw error }
      }
      return ServerDefinition(name: name, words: [], remote: try RemoteServer(entry, all))
    }
    guard member("args")?.kind ?? .array == .array else {
      throw Complaint("\"args\" must be an array")
    }
    let program: String = try variables.text(command, "\"command\"")
    var words: [String] = [program.hasPrefix("~/") ? variables.path(program) : program]
    for word in member("args")?.elements ?? [] {
      words.append(try variables.text(word, "each of \"args\""))
    }
    var server = ServerDefinition(name: name, words: words, directory: variables.workspace)
    if let folder = member("cwd") {
      server.directory = variables.path(try variables.text(folder, "\"cwd\""))
    }
    server.environment = try fileVariables()
    server.environment.merge(try variables.table(entry["env"])) { $1 }
    return server
  }
}
