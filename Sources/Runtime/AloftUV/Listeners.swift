package import AloftAtomics
package import AloftEngine
import AloftSystem
import Synchronization

/// The listeners of a runtime. The loops know each by an index; a handle has its generation, too,
/// so that a stale one names no later listener. Any thread, for all calls; none blocks.
///
/// For TCP each loop has a socket of its own on the port, and the system distributes connections
/// among them. A Unix-domain socket exists once, and so does one that was passed to the process:
/// one loop listens there, and hands the connections on.
package final class Listeners: @unchecked Sendable {
  // @unchecked: `entries` is touched under the lock.
  private struct Entry {
    var isTaken = false
    var generation: UInt64 = 0
    /// From when it listens until it is closed.
    var address: SocketAddress?
  }

  /// What listens, and where in fact: with the port that the system chose for port 0.
  package typealias Listener = (handle: UInt64, address: SocketAddress)

  private static let listenersMax = 64
  let loops: [EventLoop]
  /// A descriptor's number means nothing in another loop's table.
  private let handsOver: Bool
  private let lock = Lock()
  private var entries = [Entry](repeating: Entry(), count: listenersMax)

  package init(_ loops: [EventLoop], _ options: LoopGroupOptions) {
    self.loops = loops
    handsOver = !options.privateDescriptors && loops.count > 1
  }

  // MARK: Indices

  /// Takes an index.
  /// - Throws: `listenerLimit`.
  package func claim() throws(AloftError) -> Int {
    let claimed: Int? = lock.withLock {
      guard let index = entries.firstIndex(where: { !$0.isTaken }) else { return nil }
      entries[index].isTaken = true
      entries[index].generation += 1
      return index
    }
    if let claimed { return claimed }
    throw AloftError(
      .listenerLimit, "\(Self.listenersMax) listeners are open, the maximum: close one first")
  }

  package func free(_ index: Int) { lock.withLock { entries[index].isTaken = false } }

  /// Where a listener is bound; nil for one that is closed.
  package func address(of handle: UInt64) -> SocketAddress? {
    lock.withLock { find(handle).flatMap { entries[$0].address } }
  }

  /// Where the program's open listeners are bound.
  package var addresses: [SocketAddress] { lock.withLock { entries.compactMap(\.address) } }

  private func find(_ handle: UInt64) -> Int? {
    let index = Int(handle & 0xFFFF_FFFF) - 1
    guard entries.indices.contains(index), entries[index].address != nil,
      entries[index].generation == handle >> 32
    else { return nil }
    return index
  }

  // MARK: Listening

  /// Listens on all loops. A host's name is looked up before.
  /// - Parameters:
  ///   - descriptor: a socket that listens already, in place of the address.
  ///   - done: called once: with a listener when all loops accept, or with the first refusal when
  ///     those that had begun are closed again.
  package func listen(
    on address: SocketAddress, inherited descriptor: Int32? = nil, backlog: Int32,
    _ handler: ConnectionHandler, _ done: Promise<Result<Listener, AloftError>>
  ) {
    let first = loops[0]
    first.executeUnrefused { [self] in
      HostNames.shared.find(address, on: first) { [self] answer in
        do throws(AloftError) {
          let literal = try Self.literal(address, answer)
          try listen(on: literal, inherited: descriptor, backlog: backlog, handler, from: first) {
            listener, refusal in
            guard let refusal else { return done.complete(.success(listener)) }
            _ = self.close(listener.handle) { done.complete(.failure(refusal)) }
          }
        } catch {
          done.complete(.failure(error))
        }
      }
    }
  }

  /// Where to listen, given what the look-up of the address has found.
  package static func literal(
    _ address: SocketAddress, _ answer: HostNames.Answer
  ) throws(AloftError) -> SocketAddress {
    if case .failed(let why) = answer {
      if why.isTemporary {
        let text: String = "listen on \(address): the look-up of the host's name failed: \(why)"
        throw AloftError(.system, errno: EAGAIN, text)
      }
      throw AloftError(
        .invalidAddress, errno: EINVAL,
        "listen on \(address): no address is known for it: \(why)")
    }
    return answer.preferred ?? address
  }

  /// The same on one of the loops, which can't wait for the others: it listens when this returns,
  /// and they do when they get to it.
  /// - Parameter joined: called when they do, with the first refusal; the listener is open still.
  @discardableResult
  package func listen(
    on address: SocketAddress, inherited descriptor: Int32? = nil, backlog: Int32,
    _ handler: ConnectionHandler, from here: EventLoop,
    joined: @escaping @Sendable (Listener, AloftError?) -> Void
  ) throws(AloftError) -> Listener {
    let index = try claim()
    var isShared = descriptor != nil
    if case .unix = address { isShared = true }
    var request = ListenRequest(
      index: UInt16(index), address: address, backlog: backlog, first: true,
      handOver: isShared && handsOver)
    request.inherited = descriptor
    let bound: SocketAddress
    do throws(AloftError) {
      bound = try here.acceptor.listen(request, handler: handler)
    } catch {
      free(index)
      throw error
    }
    let siblings = loops.filter { $0 !== here }
    // What a loop sends arrives in order: the handler before the first connection.
    if isShared {
      for loop in siblings {
        loop.executeUnrefused { loop.acceptor.setHandler(UInt16(index), handler) }
      }
    }
    let listener = opened(index, bound)
    let answer = Promise<AloftError?>(ended: nil) { joined(listener, $0) }
    if !isShared { join(siblings, listener, backlog, handler, answer) }
    return listener
  }

  /// Has the others listen on the same port. `answer` is released when all have, or completed with
  /// the first refusal.
  private func join(
    _ siblings: [EventLoop], _ listener: Listener, _ backlog: Int32, _ handler: ConnectionHandler,
    _ answer: Promise<AloftError?>
  ) {
    for loop in siblings {
      loop.executeUnrefused { [self] in
        // It may have been closed meanwhile, from yet another thread.
        guard let index = lock.withLock({ find(listener.handle) }) else { return }
        let request = ListenRequest(
          index: UInt16(index), address: listener.address, backlog: backlog, first: false,
          handOver: false)
        do throws(AloftError) {
          _ = try loop.acceptor.listen(request, handler: handler)
        } catch {
          answer.complete(error)
        }
      }
    }
  }

  private func opened(_ index: Int, _ bound: SocketAddress) -> Listener {
    lock.withLock {
      entries[index].address = bound
      return (entries[index].generation << 32 | UInt64(index + 1), bound)
    }
  }

  // MARK: Closing

  /// Accepts no more; open connections stay. `done` is called when all loops have closed it.
  /// - Returns: false, and no call, for one that is closed already.
  package func close(_ handle: UInt64, then done: @escaping () -> Void) -> Bool {
    let index = lock.withLock {
      let index = find(handle)
      if let index { entries[index].address = nil }
      return index
    }
    guard let index else { return false }
    close(index, then: done)
    return true
  }

  /// The same for an index that was claimed, and gives it back.
  package func close(_ index: Int, then done: @escaping () -> Void) {
    EventLoop.onEach(loops) { loop, closed in
      loop.acceptor.close(UInt16(index))
      closed.complete(())
    } then: { [self] in
      free(index)
      done()
    }
  }
}
