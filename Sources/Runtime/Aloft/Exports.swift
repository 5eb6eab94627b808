// Types that are declared once, below the Swift and the C API: a program that imports Aloft alone
// can name them and use their members.
//
// `EventLoop`, `Supervisor`, `ProcessWorker`, `QueueFeed`, `ConnectionHandler` and `MailboxHandler`
// are declared here and in the engine: programs see a small value or a protocol in front of the
// engine's class.
@_exported public import struct AloftAtomics.AloftError
@_exported public import enum AloftEngine.CloseReason
@_exported public import struct AloftEngine.ConnectionOptions
@_exported public import struct AloftEngine.ConnectionSecurity
@_exported public import struct AloftEngine.DescriptorEvents
@_exported public import enum AloftEngine.EndReason
@_exported public import protocol AloftEngine.Framer
@_exported public import enum AloftEngine.GroupPolicy
@_exported public import enum AloftEngine.MailboxCloseReason
@_exported public import struct AloftEngine.DroppedMessages
@_exported public import struct AloftEngine.HashedName
@_exported public import struct AloftEngine.LoopStall
@_exported public import struct AloftEngine.MailboxOptions
@_exported public import struct AloftEngine.MailboxStatistics
@_exported public import enum AloftEngine.ProcessEnd
@_exported public import struct AloftEngine.ProcessOptions
@_exported public import struct AloftEngine.ProcessProgram
@_exported public import enum AloftEngine.RouteResult
@_exported public import struct AloftEngine.RuntimeSnapshot
@_exported public import struct AloftEngine.SendCounts
@_exported public import enum AloftEngine.SendResult
@_exported public import struct AloftEngine.ShutdownReport
@_exported public import enum AloftEngine.SocketAddress
@_exported public import struct AloftEngine.Statistics
@_exported public import struct AloftEngine.SupervisorStatistics
@_exported public import struct AloftEngine.Worker
@_exported public import struct AloftEngine.WorkerFailure
@_exported public import struct AloftEngine.WorkerOptions
@_exported public import struct AloftEngine.WorkerStatistics
@_exported public import enum AloftEngine.WriteResult
@_exported public import struct AloftQueue.Message
@_exported public import struct AloftPool.PoolError
@_exported public import struct AloftPool.PoolOptions
@_exported public import struct AloftPool.PoolStatistics
@_exported public import struct AloftQueue.QueueOptions
@_exported public import struct AloftQueue.QueueStatistics
@_exported public import enum AloftSupervision.RestartPolicy
@_exported public import enum AloftSupervision.SupervisorEvent
@_exported public import struct AloftSupervision.SupervisorOptions
