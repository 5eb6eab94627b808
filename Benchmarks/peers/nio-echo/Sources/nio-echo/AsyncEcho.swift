import Foundation
import NIOCore
import NIOPosix

/// The echo server with `NIOAsyncChannel`, and a task for each connection.
enum AsyncEcho {
  private typealias Client = NIOAsyncChannel<ByteBuffer, ByteBuffer>

  /// Runs the tasks on their channels' event loop, which spares each message two changes of thread.
  private final class LoopExecutor: TaskExecutor {
    private let loop: any EventLoop

    init(_ loop: any EventLoop) { self.loop = loop }

    func enqueue(_ job: consuming ExecutorJob) {
      let job = UnownedJob(job)
      loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
  }

  static func serve(_ bootstrap: ServerBootstrap, host: String, port: Int) async throws {
    let server: NIOAsyncChannel<Client, Never> = try await bootstrap.bind(host: host, port: port) {
      channel in
      channel.eventLoop.makeCompletedFuture { try Client(wrappingChannelSynchronously: channel) }
    }
    // Flushing all streams would wait for the thread that reads standard input.
    FileHandle.standardOutput.write(Data("ready \(server.channel.localAddress?.port ?? 0)\n".utf8))
    let executor = LoopExecutor(server.channel.eventLoop)
    try await server.executeThenClose { clients in
      for try await client in clients { Task(executorPreference: executor) { await echo(client) } }
    }
  }

  private static func echo(_ client: Client) async {
    try? await client.executeThenClose { inbound, outbound in
      for try await bytes in inbound { try await outbound.write(bytes) }
    }
  }
}
