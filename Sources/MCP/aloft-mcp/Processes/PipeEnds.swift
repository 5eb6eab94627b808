import AloftSystem
import CAloftLoop

/// The two descriptors of a pipe.
struct PipeEnds: Sendable {
  let read: Int32
  let write: Int32

  /// Makes all of them, or none.
  static func make(count: Int) throws(Complaint) -> [PipeEnds] {
    var pipes: [PipeEnds] = []
    for _ in 0..<count {
      var ends: [Int32] = [-1, -1]
      let status: Int32 = unsafe aloft__pipe(&ends)
      guard status == 0 else {
        for pipe in pipes { pipe.close() }
        throw Complaint("no pipe for a process: \(Complaint.reason(-status))")
      }
      pipes.append(PipeEnds(read: ends[0], write: ends[1]))
    }
    return pipes
  }

  func close() {
    Glibc.close(read)
    Glibc.close(write)
  }
}
