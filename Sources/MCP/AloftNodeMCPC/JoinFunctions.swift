internal import Aloft
internal import AloftC
internal import AloftMCPCore
internal import AloftMCPC
internal import AloftNode
internal import AloftNodeC
internal import AloftNodeMCP
public import CAloft

// `aloft_node_mcp.h` is the manual.

@c @implementation
public func aloft_tools_join(
  _ tools: OpaquePointer!, _ options: UnsafePointer<aloft_node_options>!, _ durability: UInt32
) -> Int32 {
  unsafe ToolsHandle.with(tools) { handle in
    let given = unsafe try NodeOptionsGiven(options)
    let (options, limit) = (given.cluster, Duration.milliseconds(given.joinLimit))
    let kept = try read(durability)
    try handle.join { server in
      let runtime = try Runtime(.init(eventLoops: 1))
      do {
        let node = try await runtime.join(options, within: limit)
        await server.join(node, durability: kept)
        return {
          await node.shutdown()
          await runtime.shutdown(within: .zero)
        }
      } catch {
        await runtime.shutdown(within: .zero)
        throw (error as? NodeFailure).map { AloftError(ALOFT_ENODE, $0.description) } ?? error
      }
    }
  }
}

private func read(_ durability: UInt32) throws(AloftError) -> SessionDurability {
  switch Int(durability) {
  case ALOFT_DURABILITY_REPLICATED: .replicated
  case ALOFT_DURABILITY_DURABLE: .durable
  default:
    throw AloftError(
      ALOFT_EINVAL,
      "durability must be ALOFT_DURABILITY_REPLICATED or ALOFT_DURABILITY_DURABLE, not "
        + "\(durability)")
  }
}
