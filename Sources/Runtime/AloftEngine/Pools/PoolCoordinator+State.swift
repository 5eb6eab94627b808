import AloftPool

extension PoolCoordinator {
  /// What a pool's coordinator changes on the thread that `access` permits. It has memory of
  /// its own because accesses to a variable of an object are checked for exclusivity, and these
  /// checks would double the time of a hand-over.
  @safe
  struct State: ~Copyable {
    var actions: [PoolAction] = []
    /// The actions that are being carried out.
    var performing: [PoolAction] = []
    /// How many of them are done.
    var performed: Int = 0
    /// The first of the messages that were taken from the mailbox and not yet handled.
    var taken: UnsafeMutableRawPointer?
    /// While it is spent, the pool is on the loop's work list, and `isServing` stays set: whatever
    /// happens meanwhile waits in the mailbox.
    var budget = CallBudget()
    var wantsSeek = false
    /// No shared or parked resource was found since the gate last closed, and home has added none
    /// since; any other thread that does so wakes the home.
    var isSharedIdleEmpty = false
    /// All loops have been asked for their kept resources since the gate last closed.
    var hasAskedLoops = false
    var isServing = false
    /// Evictions, and broken and doubtful resources that came home: each has closed the gate once.
    var heldBack = 0
    var evictionsServed: Int = 0
    /// For each slot, its generation before the first lease of its resource.
    var generationsAtOpening: [UInt64]
    /// Slots that came home doubtful, until their reset or close is asked for.
    var doubted: Set<Int> = []
    /// The home's loop has ended: the remaining work is done by the threads that bring it.
    var hasEnded = false
    var isHandlerThrough = false
    var timerAt = UInt64.max
    var asked: [LoopAsked]
    /// A task has waited by message. Until then the home saves itself the lock.
    var sharesLogic: Bool = false
    /// The last time that the logic was given, in nanoseconds.
    private var latest: UInt64 = 0

    /// A loop that was asked for its kept resources: whether its answer is under way, whether it
    /// kept any, and whether it has to be asked again.
    struct LoopAsked {
      var isUnderWay = false
      var keptSome = false
      var again = false
    }

    /// Turns to the actions that were gathered last. The two arrays alternate, so that neither is
    /// copied or allocated again.
    mutating func beginPerforming() { swap(&actions, &performing) }

    /// A time for the logic that never falls, though threads read the clock before their turn.
    mutating func advanceClock(to now: UInt64) -> UInt64 {
      latest = max(latest, now)
      return latest
    }

    init(loops: Int, slots: Int) {
      asked = Array(repeating: LoopAsked(), count: loops)
      generationsAtOpening = Array(repeating: 0, count: slots)
    }
  }

  // Addresses, because a value that is yielded instead is copied at each use, as a whole.

  var state: State {
    @inline(__always) unsafeAddress { unsafe UnsafePointer(stateMemory) }
    @inline(__always) unsafeMutableAddress { unsafe stateMemory }
  }

  /// The pool's logic.
  var core: PoolCore {
    @inline(__always) unsafeAddress { unsafe UnsafePointer(coreMemory) }
    @inline(__always) unsafeMutableAddress { unsafe coreMemory }
  }
}
