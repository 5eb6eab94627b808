extension NodeOptions {
  /// The same options, whose hooks the home loop may call. They then run on the program loop,
  /// because a program's log may block.
  func reporting(by loops: NodeLoops) -> NodeOptions {
    func forward<News>(_ hook: @escaping @Sendable (News) -> Void) -> @Sendable (News) -> Void {
      { news in loops.toProgram { hook(news) } }
    }
    var options: NodeOptions = self
    options.onDiskSpace = onDiskSpace.map(forward)
    options.onLinkNews = onLinkNews.map(forward)
    options.onOverload = onOverload.map(forward)
    if let onVersions {
      options.onVersions = { text, fields in loops.toProgram { onVersions(text, fields) } }
    }
    return options
  }
}
