// A program that imports AloftSessionClient alone can name these types and use their members.
@_exported public import protocol AloftClientCore.ClusterSession
@_exported public import struct AloftClientCore.SessionCalls
@_exported public import struct AloftClientCore.SessionContents
@_exported public import struct AloftClientCore.SessionDetails
@_exported public import struct AloftClientCore.SessionEvent
@_exported public import struct AloftClientCore.SessionFailure
@_exported public import struct AloftSession.SessionClientStatistics
@_exported public import struct AloftSession.SessionOptions
@_exported public import enum AloftSession.SessionDurability
@_exported public import enum AloftSession.SessionPhase
