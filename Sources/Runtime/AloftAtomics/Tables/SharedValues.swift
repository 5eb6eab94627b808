/// Values that few kinds of things have in common, each kept once and named by 16 bits: options of
/// mailboxes, for instance.
///
/// A value keeps its number while anybody uses it. One that nobody uses any more stays at hand
/// until its number is needed for another, so that a single user who comes and goes costs no more
/// than two that stay. There are never more numbers than values that were in use at one time.
///
/// **Time**: constant on the average, however many there are. **Threads**: one.
@safe
public struct SharedValues<Value: Hashable>: ~Copyable {
  /// By number. Not an array, which would be retained and released each time a value is read.
  @usableFromInline var values: UnsafeMutablePointer<Value>
  private var capacity = 1
  /// Numbers that are taken.
  public private(set) var count = 0
  private var users: [UInt32] = []
  private var numbers: [Value: UInt16] = [:]
  /// Numbers that nobody used at some time; some of them may be in use again.
  private var idle: [UInt16] = []
  private var isIdle: [Bool] = []
  private var last = 0

  public init() { unsafe values = .allocate(capacity: 1) }

  deinit {
    unsafe values.deinitialize(count: count)
    unsafe values.deallocate()
  }

  /// The value of a number that was taken.
  @inlinable @inline(__always)
  public subscript(number: UInt16) -> Value { unsafe values[Int(number)] }

  /// One more user of `value`; nil when 65,536 others are in use.
  public mutating func take(_ value: Value) -> UInt16? {
    if last < count, unsafe values[last] == value {
      users[last] += 1
      return UInt16(last)
    }
    guard let number = numbers[value] ?? enter(value) else { return nil }
    last = Int(number)
    users[last] += 1
    return number
  }

  /// One user fewer.
  public mutating func give(_ number: UInt16) {
    let place = Int(number)
    precondition(users[place] > 0, "a value is given back more often than it was taken")
    users[place] -= 1
    guard users[place] == 0, !isIdle[place] else { return }
    isIdle[place] = true
    idle.append(number)
  }

  private mutating func enter(_ value: Value) -> UInt16? {
    while let number = idle.popLast() {
      let place = Int(number)
      isIdle[place] = false
      guard users[place] == 0 else { continue }
      unsafe numbers[values[place]] = nil
      unsafe values[place] = value
      numbers[value] = number
      return number
    }
    guard let number = UInt16(exactly: count) else { return nil }
    if count == capacity { grow() }
    unsafe (values + count).initialize(to: value)
    count += 1
    users.append(0)
    isIdle.append(false)
    numbers[value] = number
    return number
  }

  private mutating func grow() {
    capacity *= 2
    let larger = UnsafeMutablePointer<Value>.allocate(capacity: capacity)
    unsafe larger.moveInitialize(from: values, count: count)
    unsafe values.deallocate()
    unsafe values = unsafe larger
  }
}
