/// A list of objects from which any one is removed in constant time, by the identity of a key.
///
/// A removal moves the last element into the gap. So the order isn't that of insertion, but unlike
/// a dictionary's it is the same in each run, which simulations need.
struct IdentityList<Element> {
  private(set) var elements: [Element] = []
  private var keys: [ObjectIdentifier] = []
  private var indices: [ObjectIdentifier: Int] = [:]

  /// Adds an element for a key that has none. The element must keep the key alive.
  mutating func insert(_ element: Element, for key: AnyObject) {
    let former: Int? = indices.updateValue(elements.count, forKey: ObjectIdentifier(key))
    assert(former == nil, "the key has an element already")
    elements.append(element)
    keys.append(ObjectIdentifier(key))
  }

  /// Removes the key's element, if it has one.
  mutating func remove(for key: AnyObject) {
    guard let index: Int = indices.removeValue(forKey: ObjectIdentifier(key)) else { return }
    elements.swapAt(index, elements.count - 1)
    keys.swapAt(index, keys.count - 1)
    elements.removeLast()
    keys.removeLast()
    if index < keys.count { indices[keys[index]] = index }
  }
}
