/// Finds out whether an object has more than one strong reference, without holding one itself.
@safe
package struct ReferenceProbe {
  private let object: Unmanaged<AnyObject>

  /// The caller must keep `object` alive for as long as it asks for `isShared`.
  package init(_ object: AnyObject) { unsafe self.object = .passUnretained(object) }

  /// Whether the object has a second reference.
  package var isShared: Bool {
    var reference: Unmanaged<AnyObject> = unsafe object
    // Checked in place, because a strong copy would itself be a second reference.
    return unsafe withUnsafeMutablePointer(to: &reference) { slot in
      unsafe !isKnownUniquelyReferenced(
        &UnsafeMutableRawPointer(slot).assumingMemoryBound(to: AnyObject.self).pointee)
    }
  }
}
