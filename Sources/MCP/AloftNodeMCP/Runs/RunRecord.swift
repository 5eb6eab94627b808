/// What a task's record says of its runs. Times are milliseconds.
package struct RunRecord: Sendable, Equatable {
  /// How often the call was begun.
  var count: Int = 0
  /// The run that counts: one that finds another name here has been replaced.
  package var name: String = ""
  /// The node whose lease covers that run. Before the first run, the node that is to begin it.
  var runner: NodeIncarnation = NodeIncarnation()
  /// As the runner's tool declares it. Nil in records of format 1.
  var isResumable: Bool?
  /// Runs that were lost with their node since the tool last saved something new.
  var losses: Int = 0
  /// The age of the oldest of them when it was lost.
  var lostAge: Int = 0
  /// When the present run began, since 1970.
  var begun: Int = 0

  /// The record of a call that hasn't begun.
  package static let initial = RunRecord()

  /// A run that lasts this long didn't cause the loss of the earlier ones.
  var probation: Int { 2 * lostAge + 1_000 }

  /// The tool has saved something new.
  package mutating func advance() { (losses, lostAge) = (0, 0) }
}
