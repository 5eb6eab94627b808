// Types that are declared once, below the Swift and the C API: a program that imports AloftNode
// alone can name them and use their members.
@_exported public import protocol AloftClientCore.ClusterSession
@_exported public import struct AloftClientCore.SessionCalls
@_exported public import struct AloftClientCore.SessionContents
@_exported public import struct AloftClientCore.SessionDetails
@_exported public import struct AloftClientCore.SessionEvent
@_exported public import struct AloftClientCore.SessionFailure
@_exported public import struct AloftCluster.EffectFailure
@_exported public import struct AloftCluster.EffectRetry
@_exported public import struct AloftCluster.EntityDescription
@_exported public import struct AloftCluster.EntityOptions
@_exported public import enum AloftCluster.EntityFlush
@_exported public import enum AloftCluster.EntityStopReason
@_exported public import struct AloftCluster.NodeOptions
@_exported public import struct AloftSession.ClientListenerStatistics
@_exported public import struct AloftSession.Principal
@_exported public import struct AloftSession.SessionID
@_exported public import struct AloftSession.SessionOptions
@_exported public import struct AloftSession.SessionStatistics
@_exported public import struct AloftSession.StreamCursor
@_exported public import struct AloftSession.TopicCursor
@_exported public import enum AloftSession.SessionDurability
@_exported public import enum AloftSession.SessionPhase
@_exported public import enum AloftSession.TopicStart
