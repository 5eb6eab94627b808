/// A subscription that knows its place among those of its session, so that it can be removed in
/// constant time.
protocol Subscriber: AnyObject {
  var place: Int { get set }
}

extension Array where Element: Subscriber {
  mutating func add(subscriber: Element) {
    subscriber.place = count
    append(subscriber)
  }

  /// The last one takes its place. Does nothing if it was never added.
  mutating func remove(subscriber: Element) {
    let place: Int = subscriber.place
    guard place < count, self[place] === subscriber else { return }
    swapAt(place, count - 1)
    self[place].place = place
    removeLast()
  }
}
