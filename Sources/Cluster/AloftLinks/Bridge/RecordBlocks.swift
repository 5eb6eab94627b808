import AloftEngine
import AloftQueue

/// Blocks of whole records on their way to another loop. The job releases the blocks that its
/// receiver doesn't take.
final class RecordBlocks: LoopJob, @unchecked Sendable {
  // @unchecked: one thread has it at a time.
  private var blocks: [MessageBlock]
  private let receive: (inout [MessageBlock]) -> Void

  init(_ blocks: [MessageBlock], _ receive: @escaping (inout [MessageBlock]) -> Void) {
    (self.blocks, self.receive) = (blocks, receive)
  }

  deinit { release() }

  override func run() {
    receive(&blocks)
    release()
  }

  private func release() {
    for block in blocks { MessageBlock.release(block) }
    blocks = []
  }
}
