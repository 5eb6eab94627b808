import AloftAtomics
import AloftEngine
import AloftQueue
import AloftRegistry
public import CAloft

// `aloft/registry.h` is the manual of all of these.

/// The number of keys that are looked up together, so that waits for memory overlap.
private let togetherMax = 16

extension Names {
  /// Finds keys that can't be read before anything is done.
  private func check(_ keys: UnsafePointer<aloft_key>?, _ count: Int) throws(AloftError) {
    guard count >= 0 else {
      throw AloftError(
        ALOFT_EINVAL, "count must be at most \(Int.max), not \(UInt(bitPattern: count))")
    }
    guard count > 0 else { return }
    guard let keys = unsafe keys else { throw .null("keys") }
    for place in 0..<count { _ = unsafe try keys[place].checked() }
  }

  /// Looks up to 16 keys up; the word of a target is 0 for nobody.
  private func lookUp(
    _ keys: UnsafeBufferPointer<aloft_key>, into targets: UnsafeMutableBufferPointer<Target>
  ) throws {
    guard unsafe keys.allSatisfy({ unsafe $0.kind == UInt32(ALOFT_KEY_NAME) }) else {
      for place in keys.indices {
        unsafe targets[place] = find(try read(keys[place])) ?? Target(word: 0)
      }
      return
    }
    unsafe try withUnsafeTemporaryAllocation(of: NameKey.self, capacity: keys.count) { names in
      for place in keys.indices {
        unsafe names.initializeElement(at: place, to: try readName(keys[place]))
      }
      unsafe lookUp(UnsafeBufferPointer(names), into: targets)
      for place in keys.indices where unsafe targets[place].kind == .record {
        unsafe targets[place] = find(names[place]) ?? Target(word: 0)
      }
    }
  }

  /// Calls `body` for each key, in order, with the target that it stands for.
  fileprivate func forEachTarget(
    of keys: UnsafePointer<aloft_key>?, _ count: Int, _ body: (_ place: Int, Target?) -> Void
  ) throws {
    unsafe try check(keys, count)
    unsafe try withUnsafeTemporaryAllocation(of: Target.self, capacity: togetherMax) { targets in
      unsafe targets.initialize(repeating: Target(word: 0))
      for start in stride(from: 0, to: count, by: togetherMax) {
        let some = unsafe UnsafeBufferPointer(
          start: keys.unsafelyUnwrapped + start, count: min(togetherMax, count - start))
        unsafe try lookUp(some, into: targets)
        for place in some.indices {
          unsafe body(start + place, targets[place].word == 0 ? nil : targets[place])
        }
      }
    }
  }
}

@c @implementation
public func aloft_registry_look_up_many(
  _ runtime: OpaquePointer!, _ keys: UnsafePointer<aloft_key>!, _ count: Int,
  _ targets: UnsafeMutablePointer<aloft_target>!
) -> Int64 {
  unsafe RuntimeHandle.ask(runtime) { runtime in
    guard unsafe targets != nil || count == 0 else { throw AloftError.null("targets") }
    var known = 0
    unsafe try runtime.names.forEachTarget(of: keys, count) { place, target in
      unsafe targets[place] = aloft_target(target)
      if target != nil { known += 1 }
    }
    return known
  }
}

@c @implementation
public func aloft_registry_send_many(
  _ runtime: OpaquePointer!, _ keys: UnsafePointer<aloft_key>!,
  _ messages: UnsafeMutablePointer<OpaquePointer?>!, _ count: Int, _ priority: UInt32,
  _ codes: UnsafeMutablePointer<Int32>!
) -> Int64 {
  unsafe RuntimeHandle.ask(runtime) { runtime in
    let (names, rank) = (runtime.names, try readPriority(priority))
    guard unsafe messages != nil || count == 0 else { throw AloftError.null("messages") }
    for place in 0..<max(0, count) where unsafe messages[place] == nil {
      throw AloftError(ALOFT_EINVAL, "messages[\(place)] is NULL")
    }
    var accepted = 0
    unsafe try names.forEachTarget(of: keys, count) { place, target in
      let block = unsafe MessageBlock(messages[place]).unsafelyUnwrapped
      let code = names.send(block, toAny: target, priority: rank).code
      unsafe codes?[place] = Int32(code)
      guard code == ALOFT_OK else { return }
      unsafe messages[place] = nil
      accepted += 1
    }
    return accepted
  }
}
