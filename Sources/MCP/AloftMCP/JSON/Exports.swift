// It has nothing public. The modules that use ``JSONText`` also use its scanner.
@_exported public import AloftJSONCodec
