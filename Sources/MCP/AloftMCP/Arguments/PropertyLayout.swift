/// Where a structure has one of its properties. Reading it there costs a hundredth of reflection.
struct PropertyLayout: Sendable {
  let type: Any.Type
  let offset: Int

  /// Swift lays properties out in their order, each at its alignment (the ABI's TypeLayout.rst,
  /// "Fragile Struct and Tuple Layout"). Nil unless that accounts for the whole value.
  static func all<Value>(of _: Value.Type, _ mirror: Mirror) -> [PropertyLayout]? {
    guard mirror.displayStyle == .struct, !(Value.self is any CustomReflectable.Type) else {
      return nil
    }
    var size: Int = 0
    func place<Property: ArgumentProperty>(_: Property) -> PropertyLayout {
      let alignment: Int = MemoryLayout<Property>.alignment
      let offset: Int = (size + alignment - 1) / alignment * alignment
      size = offset + MemoryLayout<Property>.size
      return PropertyLayout(type: Property.self, offset: offset)
    }
    var all: [PropertyLayout] = []
    for child in mirror.children {
      guard let property = child.value as? any ArgumentProperty else { return nil }
      let layout: PropertyLayout = place(property)
      // The cast looks through an optional, too.
      guard layout.type == Swift.type(of: child.value) else { return nil }
      all.append(layout)
    }
    return size == MemoryLayout<Value>.size ? all : nil
  }
}
