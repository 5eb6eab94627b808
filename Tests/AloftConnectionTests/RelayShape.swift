import Aloft
import Foundation

/// How a server passes a request to its upstream, and the answer back, while it goes on reading.
/// Each of them closes its client behind the answer.
enum RelayShape: CaseIterable {
  case twoChildren, asyncLet, asyncLetInScope, childForEach
  case task, cancelledTask, awaitedDetachedTask, acknowledgedTask, plainActor, thread
  case acknowledgedAndCancelled, acknowledgedHandle, name, group

  /// Knows each client for as long as that client's task runs.
  private actor Desk {
    private var client: AsyncConnection?

    func register(_ client: AsyncConnection?) { self.client = client }

    func forward(from upstream: AsyncConnection) async throws {
      for try await message in upstream.messages { try await client?.write(message) }
      await client?.close()
    }
  }

  private static func pass(from source: AsyncConnection, to sink: AsyncConnection) async throws {
    for try await message in source.messages { try await sink.write(message) }
    await sink.close()
  }

  /// What the server itself sends before the upstream's answer.
  var prefix: String {
    [.acknowledgedTask, .acknowledgedAndCancelled, .acknowledgedHandle].contains(self)
      ? "accepted " : ""
  }

  func serve(_ client: AsyncConnection, _ runtime: Runtime, _ address: SocketAddress) async throws {
    switch self {
    case .asyncLetInScope:
      try await runtime.withConnection(to: address) { upstream in
        async let answers: Void = Self.pass(from: upstream, to: client)
        try await Self.pass(from: client, to: upstream)
        try await answers
      }
    case .childForEach:
      try await withThrowingDiscardingTaskGroup { group in
        for try await line in client.lines {
          group.addTask {
            let upstream: AsyncConnection = try await runtime.connect(to: address)
            try await upstream.write(line)
            try await Self.pass(from: upstream, to: client)
          }
        }
      }
    case .name, .group:
      let upstream: AsyncConnection = try await runtime.connect(to: address)
      let group: Registry.Group = try runtime.registry.group("clients")
      try runtime.registry.register("client", client.connection)
      try group.join(client.connection)
      Task.detached { [connection = client.connection] in
        for try await message in upstream.messages {
          if self == .name {
            runtime.registry.send(Message(copying: message), to: "client")
          } else {
            group.broadcast(Message(copying: message))
          }
        }
        connection.close()
      }
      try await Self.pass(from: client, to: upstream)
    default:
      try await relay(client, to: runtime.connect(to: address))
    }
  }

  private func relay(_ client: AsyncConnection, to upstream: AsyncConnection) async throws {
    switch self {
    case .twoChildren:
      try await withThrowingDiscardingTaskGroup { group in
        group.addTask { try await Self.pass(from: client, to: upstream) }
        group.addTask { try await Self.pass(from: upstream, to: client) }
      }
    case .asyncLet:
      async let answers: Void = Self.pass(from: upstream, to: client)
      try await Self.pass(from: client, to: upstream)
      try await answers
    case .task, .cancelledTask:
      let answers = Task { try await Self.pass(from: upstream, to: client) }
      defer { if self == .cancelledTask { answers.cancel() } }
      try await Self.pass(from: client, to: upstream)
    case .awaitedDetachedTask:
      let answers = Task.detached { try await Self.pass(from: upstream, to: client) }
      try? await Self.pass(from: client, to: upstream)
      answers.cancel()
      _ = await answers.result
    case .acknowledgedTask:
      for try await request in client.messages {
        try await client.write(prefix)
        try await upstream.write(request)
        Task { try await Self.pass(from: upstream, to: client) }
      }
    case .plainActor:
      let desk = Desk()
      await desk.register(client)
      Task { try await desk.forward(from: upstream) }
      try? await Self.pass(from: client, to: upstream)
      await desk.register(nil)
    case .thread:
      Self.postFromThread(from: upstream, to: client.connection)
      try await Self.pass(from: client, to: upstream)
    case .acknowledgedAndCancelled:
      let answers = Task.detached { try await Self.pass(from: upstream, to: client) }
      defer { answers.cancel() }
      try await acknowledge(from: client, to: upstream)
    case .acknowledgedHandle:
      Self.postFromThread(from: upstream, to: client.connection)
      try await acknowledge(from: client, to: upstream)
    case .asyncLetInScope, .childForEach, .name, .group:
      preconditionFailure("\(self) opens its own upstream")
    }
  }

  private func acknowledge(from client: AsyncConnection, to upstream: AsyncConnection) async throws
  {
    for try await request in client.messages {
      try await client.write(prefix)
      try await upstream.write(request)
    }
  }

  private static func postFromThread(from upstream: AsyncConnection, to client: Connection) {
    func onThread(_ body: @escaping @Sendable () -> Void) async {
      await withCheckedContinuation { done in
        Thread.detachNewThread {
          body()
          done.resume()
        }
      }
    }
    Task.detached {
      for try await message in upstream.messages { await onThread { client.post(message) } }
      await onThread { client.postClose() }
    }
  }
}
