// Who imports AloftEngine alone can throw and catch its errors.
@_exported public import struct AloftAtomics.AloftError

/// See `AloftAtomics.AloftError`.
public typealias AloftError = AloftAtomics.AloftError
