import AloftMembership
import Testing

/// What is written is read again; a reader never goes beyond the end.
struct ByteWriterTests {
  @Test("An array has what was written, however much room it was given", arguments: [0, 3, 100])
  func array(capacity: Int) {
    let bytes = ByteWriter.array(capacity: capacity) { writer in
      writer.put(0x0102 as UInt16)
      for byte in 0..<80 as Range<UInt8> { writer.put(byte) }
      writer.set(7 as UInt8, at: 0)
    }
    #expect(bytes == [7, 1] + Array(0..<80))
  }

  @Test("A writer begins anew when its bytes were taken")
  func take() {
    var writer = ByteWriter(capacity: 1)
    writer.put(raw: [1, 2, 3])
    #expect(writer.take() == [1, 2, 3])
    writer.put(4 as UInt32)
    #expect(writer.take() == [4, 0, 0, 0])
    #expect(writer.take().isEmpty)
  }

  @Test("Reading ends with the bytes")
  func read() throws {
    let read = try ByteReader.read([1, 2, 0, 3]) { reader throws(MalformedBytes) in
      [Int(try reader.byte()), Int(try reader.short()), Int(try reader.byte())]
    }
    #expect(read == [1, 2, 3])
    for count in [-1, 4, Int.max] {
      #expect(throws: MalformedBytes.self) {
        try ByteReader.read([1, 2, 3]) { reader throws(MalformedBytes) in try reader.array(count) }
      }
    }
    #expect(throws: MalformedBytes.self) {
      try ByteReader.read([1, 2, 3]) { reader throws(MalformedBytes) in try reader.word() }
    }
  }
}
