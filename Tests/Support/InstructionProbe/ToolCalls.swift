import Aloft
import AloftHTTP
import AloftMCP
import Glibc
import InstructionMarks

/// The call of the bench's scenario 12-tools, from the socket to the tool and back, on all threads.
/// Clients call 50 at a time, and add a few dozen instructions each.
enum ToolCalls {
  private struct Search: ToolArguments {
    @ToolArgument("The customer's name") var customer: String
    @ToolArgument("How many orders at most") var limit: Int
    @ToolArgument("Only orders since this day") var since: String
    @ToolArgument("Only orders with all of these tags") var tags: [String]
  }

  private static let clients: Int = 50
  private static let customer: String = String(repeating: "a", count: 235)

  private static var request: [UInt8] {
    let body: String = """
      {"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"find_orders","arguments":\
      {"limit":20,"since":"2026-01-31","tags":["paid","shipped"],"customer":"\(customer)"}}}
      """
    let lines: [String] = [
      "POST /mcp HTTP/1.1", "host: localhost:80", "content-type: application/json",
      "accept: application/json, text/event-stream", "mcp-protocol-version: 2025-11-25",
      "content-length: \(body.utf8.count)", "", body,
    ]
    return Array(lines.joined(separator: "\r\n").utf8)
  }

  static func run() async throws {
    let tools = ToolServer("orders", version: "1.0")
    tools.addTool("find_orders", "Finds a customer's orders.") { (search: Search, _) in
      "\(search.limit) orders of \(search.customer)"
    }
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    let http = HTTPServer { try await tools.respond(to: $0) }
    let listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: http)
    let sockets: [Int32] = (0..<clients).map { _ in dial(listener.address.port ?? 0) }
    call(InstructionProbe.warm, on: sockets)
    instruction_marks_start_all()
    call(InstructionProbe.counted, on: sockets)
    instruction_marks_stop_all()
    for socket in sockets { close(socket) }
    await runtime.shutdown(within: .zero)
  }

  private static func call(_ count: Int, on sockets: [Int32]) {
    let request: [UInt8] = request
    let end: [UInt8] = Array(#"a"}],"isError":false}}"#.utf8)
    var reply: [UInt8] = [UInt8](repeating: 0, count: 4_096)
    for _ in 0..<count / sockets.count {
      for socket in sockets {
        precondition(send(socket, request, request.count, 0) == request.count, "a call isn't taken")
      }
      for socket in sockets {
        let length: Int = recv(socket, &reply, 4_096, 0)
        let isResult: Bool = reply.withUnsafeBytes {
          length > end.count && memcmp($0.baseAddress! + length - end.count, end, end.count) == 0
        }
        precondition(isResult, "the reply isn't the tool's result")
      }
    }
  }

  private static func dial(_ port: UInt16) -> Int32 {
    let descriptor: Int32 = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var address: sockaddr_in = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = INADDR_LOOPBACK.bigEndian
    let status: Int32 = withUnsafeBytes(of: address) {
      connect(descriptor, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, UInt32($0.count))
    }
    precondition(status == 0, "no connection to port \(port)")
    return descriptor
  }
}
