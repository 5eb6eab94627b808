import AloftSystem
import ChaosDriver
import Foundation
import Testing

import struct AloftAtomics.SplitMix64

/// The faults of `script/chaos sessions` are what they are called.
struct ChaosFaultTests {
  @Test("Each kind comes once before any comes again, and can be named")
  func drawn() {
    var random = SplitMix64(seed: 1)
    let all: [ChaosFault] = ChaosFault.allCases
    let drawn: [ChaosFault] = ChaosFault.draw(all.count + 3, of: all, &random)
    #expect(drawn.count == all.count + 3)
    #expect(Set(drawn.prefix(all.count)) == Set(all))
    #expect(ChaosFault.allValueStrings.compactMap(ChaosFault.init(argument:)) == all)
  }

  @Test("A rollback restores changed and removed files, removes new ones, and keeps the others")
  func rolledBack() throws {
    let directory = try ScratchDirectory()
    defer { withExtendedLifetime(directory) {} }
    let (path, manager): (String, FileManager) = (directory.path, .default)
    func write(_ text: String, _ name: String) throws {
      try Data(text.utf8).write(to: URL(fileURLWithPath: "\(path)/\(name)"))
    }
    for name in ["same", "changed", "removed"] { try write("old", name) }
    let copy = try DirectoryCopy(path)
    for name in ["changed", "added"] { try write("new", name) }
    try manager.removeItem(atPath: "\(path)/removed")
    let long = Date(timeIntervalSince1970: 1_000_000)
    try manager.setAttributes([.modificationDate: long], ofItemAtPath: "\(path)/same")
    let before = try manager.attributesOfItem(atPath: "\(path)/same")[.modificationDate] as? Date
    try copy.putBack()
    let names: [String] = try manager.contentsOfDirectory(atPath: path).sorted()
    #expect(names == ["changed", "removed", "same"])
    for name in names { #expect(manager.contents(atPath: "\(path)/\(name)") == Data("old".utf8)) }
    let after = try manager.attributesOfItem(atPath: "\(path)/same")[.modificationDate] as? Date
    #expect(before == after)
  }
}
