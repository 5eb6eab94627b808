// Who imports AloftHTTP has the codec's values, too.
@_exported public import struct AloftHTTPCodec.HTTPError
@_exported public import struct AloftHTTPCodec.HTTPFields
@_exported public import struct AloftHTTPCodec.HTTPMethod
@_exported public import struct AloftHTTPCodec.HTTPRequestHead
@_exported public import struct AloftHTTPCodec.HTTPStatus
