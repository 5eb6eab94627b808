import AloftMembership
import AloftRaft
import AloftSystem

/// The contents of files in libraft's directories, which are converted or recovered. Numbers are
/// little-endian.
enum LibraftFiles {
  /// The form of files, and of the file that names the log's member.
  private static let form: UInt64 = 1
  private static let sumForm: UInt64 = 0x316d_7573_666c_6100

  /// Whether a snapshot's state has its checksum; true without one, because the oldest snapshots
  /// have none.
  static func isSound(_ state: UnsafeRawBufferPointer, sum: [UInt8]?) -> Bool {
    guard let sum, sum.count == 32, sum.long(at: 0) == sumForm,
      WordSum.of(Array(sum[..<24])) == sum.long(at: 24)
    else { return true }
    return unsafe sum.long(at: 8) == UInt64(state.count) && sum.long(at: 16) == WordSum.of(state)
  }

  // MARK: Term and vote

  /// Its term and vote: the newer one of two files, which are written in turn. Neither exists
  /// before the member has heard of a term.
  static func pledge(in folder: String) throws(NodeError) -> Pledge {
    var (pledge, newest) = (Pledge(), 0 as UInt64)
    for name in ["metadata1", "metadata2"] {
      guard let file = try SmallFile.read(name, in: folder, most: 33), file.count == 32,
        file.long(at: 0) == form, file.long(at: 8) > newest
      else { continue }
      newest = file.long(at: 8)
      pledge.term = file.long(at: 16)
      pledge.vote = NodeID(rawValue: UInt8(truncatingIfNeeded: file.long(at: 24)))
    }
    return pledge
  }

  /// The members as of a snapshot, and the entry of that configuration; nil if the file is damaged.
  static func members(
    ofSnapshot name: String, in folder: String
  ) throws(NodeError) -> (changedAt: UInt64, members: LogMembers)? {
    guard let file = try SmallFile.read(name + ".meta", in: folder, most: 64 << 10),
      file.count >= 32, file.long(at: 0) == form,
      file.long(at: 8) == UInt64(crc(Array(file[16...])))
    else { return nil }
    let (changedAt, length) = (file.long(at: 16), file.long(at: 24))
    guard length <= UInt64(file.count - 32) else { return nil }
    let members = unsafe file[32..<32 + Int(length)].withUnsafeBytes { unsafe self.members($0) }
    return members.map { (changedAt, $0) }
  }

  /// Nil for bytes that no member writes. One byte has the form, then come their number and, for
  /// each, its number, an address that ends with a zero, and its role.
  static func members(_ bytes: UnsafeRawBufferPointer) -> LogMembers? {
    var reader = unsafe ByteReader(bytes)
    var members: [LogMember] = []
    do throws(MalformedBytes) {
      let (form, count) = (try reader.byte(), try reader.long())
      guard form == 1, (1..<256).contains(count) else { return nil }
      for _ in 0..<count {
        let id = try reader.long()
        while try reader.byte() != 0 {}
        guard (1..<256).contains(id), let role = roles[try reader.byte()] else { return nil }
        members.append(LogMember(id: NodeID(rawValue: UInt8(id)), role: role))
      }
    } catch {
      return nil
    }
    return LogMembers(members)
  }

  private static let roles: [UInt8: LogRole] = [0: .standby, 1: .voter, 2: .spare]

  // MARK: The checksum of the log

  private static let table: [UInt32] = (0..<256).map { byte in
    (0..<8).reduce(UInt32(byte) << 24) { value, _ in
      value << 1 ^ (value >> 31 == 0 ? 0 : 0x04C1_1DB7)
    }
  }

  /// CRC-32 with the polynomial 0x04C11DB7, most significant bit first, from 0.
  static func crc(_ bytes: UnsafeRawBufferPointer) -> UInt32 {
    unsafe table.withUnsafeBufferPointer { table in
      unsafe bytes.reduce(0) { unsafe $0 << 8 ^ table[Int(UInt8($0 >> 24) ^ $1)] }
    }
  }

  static func crc(_ bytes: [UInt8]) -> UInt32 { unsafe bytes.withUnsafeBytes { unsafe crc($0) } }
}

/// A file's bytes in memory, without a copy.
@safe
struct MappedFile: ~Copyable {
  private let bytes: UnsafeRawBufferPointer

  init(_ file: Int32, _ path: String) throws(NodeError) {
    var status = stat()
    guard unsafe fstat(file, &status) == 0 else {
      throw SmallFile.error("\(path) can't be read", "check its disk")
    }
    guard status.st_size > 0 else {
      unsafe bytes = UnsafeRawBufferPointer(start: nil, count: 0)
      return
    }
    let size = Int(status.st_size)
    let found = unsafe mmap(nil, size, PROT_READ, MAP_PRIVATE, file, 0)
    guard let found = unsafe found, unsafe found != MAP_FAILED else {
      throw SmallFile.error("\(path) can't be read", "check its disk")
    }
    unsafe bytes = UnsafeRawBufferPointer(start: found, count: size)
  }

  init(_ path: String) throws(NodeError) {
    let file = unsafe open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { throw SmallFile.error("\(path) can't be read", "check its permissions") }
    defer { close(file) }
    try self.init(file, path)
  }

  deinit {
    guard let base = unsafe bytes.baseAddress else { return }
    unsafe munmap(UnsafeMutableRawPointer(mutating: base), bytes.count)
  }

  borrowing func withBytes<Value>(_ body: (UnsafeRawBufferPointer) throws(NodeError) -> Value)
    throws(NodeError) -> Value
  {
    try unsafe body(bytes)
  }
}
