/// Spreads a pass of images over the journal's growth while writes queue up, so that each write
/// pays the same share. At full speed, the images of small slots take more than half of a database
/// whose processor is the limit, and writes that were admitted at its former rate would be late.
package struct ImagePacer {
  /// A pass also ends when few writes are slow.
  private static var pauseMaxNs: UInt64 { 3_000_000_000 }
  private static var calmNs: UInt64 { 1_000_000_000 }

  private let slots: Int
  private let spanBytes: Int
  private var pacedUntil: UInt64 = 0
  private var nextAt: UInt64 = 0

  /// For a pass over so many slots, which is due when the journal has grown by so many bytes.
  package init(slots: Int, spanBytes: Int) { (self.slots, self.spanBytes) = (slots, spanBytes) }

  /// Writes are queueing up.
  package mutating func noteCongestion(now: UInt64) { pacedUntil = now + Self.calmNs }

  /// Begins a step of at most so many bytes; nil while the pass is ahead of the journal.
  package mutating func beginStep(bytesMax: Int, slotsLeft: Int, journalBytes: Int, now: UInt64)
    -> Int?
  {
    guard now < pacedUntil, journalBytes < spanBytes else { return bytesMax }
    guard (slots - slotsLeft) * spanBytes <= slots * journalBytes || now >= nextAt else {
      return nil
    }
    nextAt = now + Self.pauseMaxNs
    return bytesMax / 4
  }
}
