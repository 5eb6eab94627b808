import AloftAtomics
import AloftSupervision

/// Who has failed and why, by the index of the child's ID: a dictionary would hash it three times
/// for each restart.
struct ChildFailures {
  struct Failure {
    var name: String?
    var error: (any Error)?
  }

  private var entries: [(id: ChildID, failure: Failure)?] = []

  subscript(id: ChildID) -> Failure? {
    get {
      guard id.index < entries.count, let entry = entries[Int(id.index)] else { return nil }
      return entry.id == id ? entry.failure : nil
    }
    set {
      guard newValue != nil || self[id] != nil else { return }
      while entries.count <= id.index { entries.append(nil) }
      entries[Int(id.index)] = newValue.map { (id, $0) }
    }
  }
}
