/// Goes through the followers of one attachment over several turns, from the latest to the first.
/// It keeps its place by a follower without a reader, so any other may leave meanwhile.
final class FollowerCursor {
  let attachment: Attachment
  private let marker: OutboxFollower

  init(in attachment: Attachment) {
    self.attachment = attachment
    let sink = FeedSink(receive: { _ in }, ended: { _ in })
    marker = OutboxFollower(attachment.key, from: nil, to: sink)
    marker.stage = .over
    attachment.add(marker)
  }

  deinit { attachment.remove(marker) }

  /// Nil at the end. Another cursor's marker is returned as a follower that is over.
  func next() -> OutboxFollower? {
    guard let follower: OutboxFollower = marker.earlier else { return nil }
    attachment.remove(marker)
    marker.earlier = follower.earlier
    marker.later = follower
    follower.earlier?.later = marker
    follower.earlier = marker
    return follower
  }
}
