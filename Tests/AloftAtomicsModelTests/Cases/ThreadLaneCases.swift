import AloftAtomics
import ModelChecker

/// The small cases of thread lanes: their order, the loop's sleep, and their closing.
enum ThreadLaneCases {
  typealias Inbox = LoopInboxCore<ModelMemory>
  typealias Lanes = ThreadLanesCore<ModelMemory>

  /// A mistake of the loop's, to be found.
  enum Fault { case none, mergesLaneByLane, passesNoBarrier, ignoresMarks }

  private static let seats: Int = Inbox.words(lanes: 0, laneCapacity: 1, foreignCapacity: 4)
  /// Four words for the cases themselves.
  private static let own: Int = seats + 4
  private static let firstLane: Int = own + 4
  private static let stride: Int = Lanes.Lane.words(capacity: 1, entryWords: 1)

  /// The words whose orders matter.
  static let ringTail: Range<Int> = 32..<33
  static let laneTail: Range<Int> = firstLane..<firstLane + 1
  static let laneHead: Range<Int> = firstLane + 16..<firstLane + 17
  static let seatLane: Range<Int> = seats..<seats + 1
  static let seatMark: Range<Int> = seats + 1..<seats + 2

  /// An inbox with lanes of one entry, and the calls that the engine makes.
  private struct Rig {
    unowned(unsafe) let model: Model
    let inbox: Inbox
    let lanes: Lanes
    let count: Int
    let buffer = ModelBuffer([0, 0, 0, 0])

    init(_ model: Model, count: Int) {
      self.model = model
      self.count = count
      inbox = Inbox(memory: model.memory, lanes: 0, laneCapacity: 1, foreignCapacity: 4)
      let first = Lanes.Lane(
        memory: model.memory.advanced(by: firstLane), capacity: 1, entryWords: 1)
      lanes = Lanes(first: first, stride: stride, count: count)
    }

    func grant(_ number: Int) { lanes.grant(number, toSeat: UInt(seats + 2 * number), as: 1) }

    /// Calls `body` in the thread's seat, with whether it has a lane.
    func inSeat(_ number: Int, _ body: (_ hasLane: Bool) -> Void) {
      let seat = LaneSeatCore(memory: model.memory.advanced(by: seats + 2 * number))
      body(seat.enter() != 0)
      seat.leave()
    }

    func push(_ item: UInt, lane number: Int) -> PushResult {
      let result: PushResult = inbox.push(to: lanes[number]) { $0.write(0, item) }
      guard result == .full else { return result }
      return inbox.pushForeign(item, cells: 4) { lanes[number].noteClaim(of: $0) }
    }

    /// Records what it takes.
    func drain(_ lanes: Lanes) {
      _ = lanes.drain(with: inbox, limit: 4) { most in
        let count: Int = inbox.drain(into: buffer.start, limit: most)
        for index in 0..<count { model.record(buffer.start[index]) }
        return count
      } takeEntries: { number, first, count in
        for index in first..<first + UInt(count) { model.record(lanes[number][index].read(0)) }
      }
    }

    func drain(_ fault: Fault = .none) {
      guard fault == .mergesLaneByLane else { return drain(lanes) }
      for number in (0..<count).reversed() {
        drain(Lanes(first: lanes[number], stride: stride, count: 1))
      }
    }

    func barrier(_ fault: Fault) { if fault != .passesNoBarrier { model.fence(.sequential) } }
  }

  /// The first lane's thread has pushed last, and the loop has taken that.
  private static func make(lanes count: Int) -> (Model, Rig) {
    let model = Model(words: firstLane + count * stride)
    let rig = Rig(model, count: count)
    model.prepare {
      for number in 0..<count { rig.grant(number) }
      rig.lanes[0].noteClaim(of: .max)
    }
    return (model, rig)
  }

  /// One thread sends 1 and tells another, which sends 2 at any time and 3 when it was told. So 1
  /// may be published when the loop has long taken 2, and must still come before 3.
  static func order(_ fault: Fault = .none) -> Model {
    let (model, rig) = make(lanes: 2)
    let (told, done): (Int, Int) = (own, own + 1)
    model.thread("first") { [unowned model] in
      _ = rig.push(1, lane: 0)
      model.post(told, 1)
    }
    model.thread("second") { [unowned model] in
      _ = rig.push(2, lane: 1)
      _ = model.receive(told)
      _ = rig.push(3, lane: 1)
      model.post(done, 1)
    }
    model.thread("loop") { [unowned model] in
      rig.drain(fault)
      _ = model.receive(done)
      rig.drain(fault)
    }
    model.finally { [[1, 2, 3], [2, 1, 3]].contains($0[2]) ? nil : "consumed \($0[2])" }
    return model
  }

  /// One thread sends more than its lane holds, so it uses the entry again, or the ring.
  static func oneThread() -> Model {
    let (model, rig) = make(lanes: 1)
    model.thread("sender") { [unowned model] in
      for item: UInt in 1...3 { _ = rig.push(item, lane: 0) }
      model.post(own, 1)
    }
    model.thread("loop") { [unowned model] in
      rig.drain()
      _ = model.receive(own)
      rig.drain()
    }
    model.finally { $0[1] == [1, 2, 3] ? nil : "consumed \($0[1])" }
    return model
  }

  /// A thread sends an item while the loop tries twice to sleep. If it sleeps for good, it must
  /// have the item. The first wake-up may come from elsewhere.
  static func sleep(isKept: Bool, _ fault: Fault = .none) -> Model {
    let (model, rig) = make(lanes: 1)
    model.hasBarrier = fault != .passesNoBarrier
    let awake: UInt = 9
    model.thread("sender") { [unowned model] in
      rig.inSeat(0) { hasLane in
        let result: PushResult = hasLane ? rig.push(1, lane: 0) : rig.inbox.pushForeign(1)
        if result == .acceptedMustWake { model.wake(own) }
      }
    }
    model.thread("loop", mayRest: true) { [unowned model] in
      for round in 0..<2 {
        rig.drain()
        let maySleep: Bool =
          rig.inbox.prepareToSleep()
          && rig.lanes.prepareToSleep(isKept: { _ in isKept }, barrier: { rig.barrier(fault) })
        _ = rig.lanes.release(0)
        if maySleep, round == 1 { model.sleep(own) }
        rig.inbox.awake()
      }
      model.record(awake)
    }
    model.finally { $0[1].isEmpty ? "asleep with an item and no wake-up" : nil }
    return model
  }

  /// The loop grants a lane and closes it, takes what it holds, and frees what the thread uses in
  /// its seat. All that the thread has pushed must be among what was taken.
  static func closing(_ fault: Fault = .none) -> Model {
    let model = Model(words: firstLane + stride)
    let rig = Rig(model, count: 1)
    model.hasBarrier = fault != .passesNoBarrier
    let (life, ended): (Int, UInt) = (own, 9)
    model.thread("sender") { [unowned model] in
      for item: UInt in 1...2 {
        rig.inSeat(0) { hasLane in
          guard hasLane else { return }
          _ = rig.push(item, lane: 0)
          _ = model.memory.read(life)
          model.record(item)
        }
      }
    }
    model.thread("loop") { [unowned model] in
      rig.grant(0)
      let isClosed: Bool = (0..<2).contains { _ in rig.lanes.closeAll { rig.barrier(fault) } }
      guard isClosed || fault == .ignoresMarks else { return }
      rig.drain()
      model.memory.write(life, 1)
      model.record(ended)
    }
    model.finally { records in
      records[1].isEmpty || records[1] == records[0] + [ended] ? nil : "\(records)"
    }
    return model
  }
}
