package import AloftEngine
import AloftSystem
import CAloftLoop

/// Processes, through the C shim.
extension UVDriver {
  package func startProcess(
    _ program: ProcessProgram, tag: UInt64
  ) -> DriverResult<StartedProcess> {
    let strings = CStrings([program.path] + program.arguments)
    let environment = CStrings(program.environment)
    let directory = CStrings(program.directory.map { [$0] } ?? [])
    var how = unsafe aloft__spawn()
    unsafe how.path = unsafe UnsafePointer(strings.pointers[0])
    unsafe how.arguments = unsafe UnsafePointer(strings.pointers)
    unsafe how.environment = unsafe UnsafePointer(environment.pointers)
    if let first = unsafe directory.pointers[0] {
      unsafe how.directory = unsafe UnsafePointer(first)
    }
    let descriptors = program.descriptors.enumerated().map(Self.number)
    unsafe how.descriptors = (descriptors[0], descriptors[1], descriptors[2], descriptors[3])
    var process: OpaquePointer?
    var channel: Int32 = -1
    let status = unsafe aloft__process_start(loop, &how, tag, &process, &channel)
    guard status == 0, let process = unsafe process else { return .failure(status) }
    return .success(
      (UInt(bitPattern: process), pid: unsafe aloft__process_pid(process), channel))
  }

  private static func number(_ place: Int, _ descriptor: ProcessProgram.Descriptor) -> Int32 {
    switch descriptor {
    case .channel: Int32(ALOFT__SPAWN_CHANNEL)
    case .standard(.null): Int32(ALOFT__SPAWN_NULL)
    case .standard(.inherited): Int32(place)
    case .standard(.descriptor(let number)) where number >= 0: number
    case .standard(.descriptor), .standard(.closed): Int32(ALOFT__SPAWN_CLOSED)
    }
  }

  package func signalProcess(_ handle: UInt, _ number: Int32) -> Int32 {
    unsafe aloft__process_signal(OpaquePointer(bitPattern: handle)!, number)
  }

  package func signalGroup(_ handle: UInt, _ number: Int32) -> Int32 {
    unsafe aloft__process_signal_group(OpaquePointer(bitPattern: handle)!, number)
  }

  package func countUnread(ofProcess handle: UInt) -> Int {
    unsafe Int(aloft__process_unread(OpaquePointer(bitPattern: handle)!))
  }

  package func takeUnread(ofProcess handle: UInt) -> [UInt8] {
    let room: Int = countUnread(ofProcess: handle)
    return unsafe [UInt8](unsafeUninitializedCapacity: room) { bytes, count in
      count = unsafe aloft__process_take_unread(
        OpaquePointer(bitPattern: handle)!, bytes.baseAddress, room)
    }
  }

  package func hasSurvivors(ofProcess handle: UInt) -> Bool {
    unsafe aloft__process_has_survivors(OpaquePointer(bitPattern: handle)!) != 0
  }

  package func freeProcess(_ handle: UInt) {
    unsafe aloft__process_free(OpaquePointer(bitPattern: handle)!)
  }
}

/// An array of C strings with NULL behind the last, for as long as this lives.
@safe
private final class CStrings {
  let pointers: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>
  private let count: Int

  init(_ strings: [String]) {
    count = strings.count
    unsafe pointers = .allocate(capacity: count + 1)
    for index in 0..<count { unsafe (pointers + index).initialize(to: strdup(strings[index])) }
    unsafe (pointers + count).initialize(to: nil)
  }

  deinit {
    for index in 0..<count { unsafe free(pointers[index]) }
    unsafe pointers.deallocate()
  }
}
