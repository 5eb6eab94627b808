/// The parts of a loop. Each is a struct that refers to the loop and owns some of its storage, so
/// handlers can re-enter it. Getters that other modules use for each message are inlinable, because
/// a call would count a reference.
extension EventLoop {
  // MARK: Scheduler and timers

  @inlinable package var scheduler: Scheduler { Scheduler(loop: self) }
  package var workList: WorkList { WorkList(loop: self) }
  @inlinable package var timers: Timers { Timers(loop: self) }

  // MARK: Connections

  @inlinable package var connections: Connections { Connections(loop: self) }
  package var acceptor: Acceptor { Acceptor(loop: self) }
  package var connectionEvents: ConnectionEvents { ConnectionEvents(loop: self) }
  package var timeouts: ConnectionTimeouts { ConnectionTimeouts(loop: self) }
  var closeReports: CloseReports { CloseReports(loop: self) }
  package var eviction: ConnectionEviction { ConnectionEviction(loop: self) }
  var proxies: ProxiedConnections { ProxiedConnections(loop: self) }
  @inlinable package var reader: ConnectionReader { ConnectionReader(loop: self) }
  var frames: FrameDecoder { FrameDecoder(loop: self) }
  @inlinable package var arena: ReceiveArena { ReceiveArena(loop: self) }
  @inlinable package var writer: ConnectionWriter { ConnectionWriter(loop: self) }
  var output: OutputBatch { OutputBatch(loop: self) }
  package var rejectedWrites: RejectedWrites { RejectedWrites(loop: self) }
  package var handshakes: TLSHandshakes { TLSHandshakes(loop: self) }
  package var records: TLSRecords { TLSRecords(loop: self) }

  // MARK: Transport between threads

  package var transport: Transport { Transport(loop: self) }
  var inboxReader: InboxReader { InboxReader(loop: self) }
  var sendBuffers: SendBuffers { SendBuffers(loop: self) }
  package var threadLanes: ThreadLanes { ThreadLanes(loop: self) }
  var lateWork: LateWork { LateWork(loop: self) }

  // MARK: Mailboxes and pools

  @inlinable package var mailboxes: Mailboxes { Mailboxes(loop: self) }
  @inlinable package var router: MessageRouter { MessageRouter(loop: self) }
  @inlinable package var delivery: MailboxDelivery { MailboxDelivery(loop: self) }
  var waitingSenders: WaitingSenders { WaitingSenders(loop: self) }
  package var feeders: MailboxFeeders { MailboxFeeders(loop: self) }
  var drains: MailboxDrains { MailboxDrains(loop: self) }
  var deadLetters: DeadLetters { DeadLetters(loop: self) }
  package var homePools: HomePools { HomePools(loop: self) }
}
