import Aloft
import AloftEngine
import AloftHTTP
import AloftHTTPCodec
import AloftSystem
public import CAloft

// `aloft_http.h` documents these functions.

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_http_query_value(
  _ query: UnsafePointer<CChar>!, _ name: UnsafePointer<CChar>!, _ index: Int,
  _ text: UnsafeMutablePointer<CChar>!, _ size: Int, _ length: UnsafeMutablePointer<Int>!
) -> Int32 {
  returning {
    let name: String = unsafe try givenText(name, "name")
    let values: [String] = unsafe URLEncoding.pairs(bytes(of: query))
      .filter { $0.name.utf8.elementsEqual(name.utf8) }.map(\.value)
    guard values.indices.contains(index) else { return ALOFT_ENOENT }
    unsafe length?.pointee = values[index].utf8.count
    // A caller without the length would check only a part of the value.
    guard unsafe length != nil || !values[index].utf8.contains(0) else {
      throw AloftError(ALOFT_EINVAL, "the value has a NUL byte, so length must not be NULL")
    }
    unsafe try copy(values[index], to: text, Int(clamping: UInt(bitPattern: size)))
    return ALOFT_OK
  }
}

// swift-format-ignore: AlwaysUseLowerCamelCase
@c @implementation
public func aloft_http_respond_folder(
  _ exchange: aloft_exchange, _ request: UnsafePointer<aloft_http_request>!,
  _ folder: UnsafePointer<CChar>!, _ path: UnsafePointer<CChar>!,
  _ cacheControl: UnsafePointer<CChar>!
) -> Int32 {
  let id = ExchangeID(exchange)
  return id.with { exchange in
    let head: HTTPRequestHead = unsafe try readHead(request)
    let files = unsafe try FileFolder(
      givenText(folder, "folder"), cacheControl: text(cacheControl, "cache_control") ?? "no-cache")
    guard unsafe path != nil else { throw AloftError.null("path") }
    let given: ArraySlice<UInt8> = unsafe bytes(of: path)
    guard given.first == nil || given.first == UInt8(ascii: "/") else {
      throw AloftError(ALOFT_EINVAL, "path must be empty or begin with a slash")
    }
    let start: @Sendable (HTTPExchange) -> Bool = { files.respond(to: $0, head, path: given) }
    guard let exchange else {
      return id.connection.postResponse(byteCount: 0) { id.find().map(start) == true }.code
    }
    return start(exchange) ? ALOFT_OK : ALOFT_ECLOSED
  }
}

private func readHead(_ source: UnsafePointer<aloft_http_request>?) throws -> HTTPRequestHead {
  guard let request: aloft_http_request = unsafe source?.pointee else {
    throw AloftError.null("request")
  }
  let query: String = unsafe try text(request.query, "query").map { "?" + $0 } ?? ""
  return unsafe try HTTPRequestHead(
    method: HTTPMethod(givenText(request.method, "method")),
    target: givenText(request.path, "the request's path") + query,
    fields: readFields(request.fields, UInt32(clamping: request.fields_count)))
}

/// Copies a C string, which needn't be UTF-8. NULL counts as empty.
private func bytes(of text: UnsafePointer<CChar>?) -> ArraySlice<UInt8> {
  guard let text = unsafe text else { return [] }
  return unsafe ArraySlice(UnsafeRawBufferPointer(start: text, count: strlen(text)))
}
