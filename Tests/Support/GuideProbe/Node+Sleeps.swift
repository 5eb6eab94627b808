import Aloft
import AloftCluster
import AloftEngine
import AloftNode
import Synchronization

extension Node {
  /// How often the node's thread and its program's loops have slept.
  var sleeps: UInt64 {
    runtime.statistics.sleeps + relay.loops.home.statistics.sleeps.load(ordering: .relaxed)
  }
}
