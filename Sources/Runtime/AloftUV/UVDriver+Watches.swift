package import AloftEngine
import CAloftLoop

/// The program's own descriptors, through the C shim.
extension UVDriver {
  package func arm(
    descriptor: Int32, for events: DescriptorEvents, serial: UInt32, isNew: Bool
  ) -> Int32 {
    unsafe aloft__watch_arm(loop, descriptor, Int32(events.rawValue), serial, isNew ? 1 : 0)
  }

  package func disarm(descriptor: Int32) { unsafe aloft__watch_remove(loop, descriptor) }

  package func readiness(of descriptor: Int32) -> DescriptorEvents {
    DescriptorEvents(rawValue: UInt8(aloft__watch_readiness(descriptor)))
  }
}
