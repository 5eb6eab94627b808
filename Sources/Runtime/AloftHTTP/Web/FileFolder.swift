import Aloft
import AloftAtomics
package import AloftHTTPCodec
import AloftSystem

extension HTTPRouter {
  /// Serves the files of a folder for GET and HEAD, with content types, ranges and conditions.
  ///
  /// ```swift
  /// try router.files("/assets", from: "public")
  /// ```
  /// A directory is answered with its `index.html`, and is never listed. Hidden files, and all
  /// symbolic links within the folder, get 404. Files are opened on the runtime's blocking threads.
  /// - Parameters:
  ///   - path: the path at which the folder appears. More specific routes win over its files.
  ///   - folder: a directory, or a symbolic link to one, which is resolved for each request.
  ///   - cacheControl: the `cache-control` header. By default, clients revalidate before each use.
  /// - Throws: An `AloftError` if `folder` isn't a directory that the process can open.
  public func files(_ path: String = "", from folder: String, cacheControl: String = "no-cache")
    throws
  {
    let files = FileFolder(folder, cacheControl: cacheControl)
    close(try files.openRoot())
    let group: HTTPRouter = group(path)
    group.get("*") { request in
      let rest: ArraySlice<UInt8> = request.route?.pattern.rest(of: request.head) ?? []
      return try await files.response(to: request.head, path: rest)
    }
    guard !group.prefix.isEmpty else { return }
    group.get { FileFolder.redirectToDirectory($0.head) }
  }
}

/// Answers requests with the files of one folder.
package struct FileFolder: Sendable {
  private let root: String
  private let cacheControl: String

  package init(_ root: String, cacheControl: String) {
    self.root = root
    self.cacheControl = cacheControl
  }

  /// Answers an exchange of any handler. The caller must be on the exchange's event loop.
  /// - Parameter path: the path within the folder, as it was sent. Empty, or with a leading slash.
  /// - Returns: False if the exchange has an answer already.
  package func respond(to exchange: HTTPExchange, _ head: HTTPRequestHead, path: ArraySlice<UInt8>)
    -> Bool
  {
    if path.isEmpty { return exchange.respond(Self.redirectToDirectory(head)) }
    guard !exchange.core.exchange.isAnswerBegun else { return false }
    exchange.core.keepName(exchange.number, of: head)
    exchange.core.run(exchange.number, .finite) {
      do {
        exchange.respond(try await response(to: head, path: path.dropFirst()))
      } catch {
        TaskHandler.fail(exchange, error)
      }
    }
    return true
  }

  fileprivate func response(to head: HTTPRequestHead, path: ArraySlice<UInt8>) async throws
    -> HTTPResponse
  {
    guard let loop = EventLoop.current else { return try blockingResponse(to: head, path: path) }
    let result: Result<HTTPResponse, any Error>? = try? await loop.runBlocking {
      Result { try blockingResponse(to: head, path: path) }
    }
    return try result?.get() ?? Self.overloaded
  }

  /// The answer when the blocking threads' queue is full, or the disk doesn't answer in time.
  private static let overloaded: HTTPResponse = .unavailable("the file can't be opened now\n")

  /// Relative links in an index need the slash. The location is relative, so that it can't name
  /// another host, and stays right behind a proxy that adds a prefix.
  fileprivate static func redirectToDirectory(_ head: HTTPRequestHead) -> HTTPResponse {
    let name: Substring = head.path.split(separator: "/").last ?? ""
    return .redirect(to: "./\(name)/" + (head.query.map { "?" + $0 } ?? ""), HTTPStatus(301))
  }

  private func blockingResponse(to head: HTTPRequestHead, path: ArraySlice<UInt8>) throws
    -> HTTPResponse
  {
    guard head.method == .get || head.method == .head else {
      return try RouteTable.rejection(allowing: ["GET"])
    }
    guard let path = FolderPath(path) else { throw HTTPError.unknownPath }
    let names: [String] = path.names + (path.isDirectory ? ["index.html"] : [])
    let descriptor: Int32 = try open(names)
    var status = stat()
    guard unsafe fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
      close(descriptor)
      guard status.st_mode & S_IFMT == S_IFDIR, !path.isDirectory else {
        throw HTTPError.unknownPath
      }
      return Self.redirectToDirectory(head)
    }
    return try response(to: head, with: OpenFile(owning: descriptor), named: names[names.count - 1])
  }

  private func response(to head: HTTPRequestHead, with file: OpenFile, named name: String) throws
    -> HTTPResponse
  {
    let (changed, now): (timespec, Int) = (file.status.st_mtim, time(nil))
    // A reproducible build gives all releases of a file one modification time, but nobody can set
    // the time of its last status change.
    let numbers: [Int] = [file.status.st_ctim.tv_sec, file.status.st_ctim.tv_nsec, file.size]
    let tag: String = "\"" + numbers.map { String($0, radix: 16) }.joined(separator: "-") + "\""
    // A modification time must not lie after the response's date (RFC 9110, 8.8.2.1).
    let modified: Int = max(0, min(changed.tv_sec, now))
    let outcome: FileConditions.Outcome = FileConditions(
      size: file.size, tag: tag, modified: modified, now: now
    ).outcome(for: head.fields, isGet: head.method == .get)
    var fields: HTTPFields = ["etag": tag, "cache-control": cacheControl]
    if outcome == .notModified { return HTTPResponse(.notModified, fields) }
    fields.add("last-modified", TimeOfDay.httpDate(seconds: modified))
    fields.add("content-type", ContentTypes.type(ofFile: name))
    fields.add("x-content-type-options", "nosniff")
    fields.add("accept-ranges", "bytes")
    switch outcome {
    case .whole, .notModified: return .file(file, fields: fields)
    case .part(let range):
      fields.add("content-range", "bytes \(range.lowerBound)-\(range.upperBound - 1)/\(file.size)")
      return .file(file, range: range, status: HTTPStatus(206), fields: fields)
    case .preconditionFailed: throw HTTPError(HTTPStatus(412), "the file has changed")
    case .rangeNotSatisfiable:
      var response = HTTPResponse(
        HTTPError(HTTPStatus(416), "the range must be valid and within \(file.size) bytes"))
      response.fields.add("content-range", "bytes */\(file.size)")
      return response
    }
  }

  fileprivate func openRoot() throws -> Int32 {
    let descriptor: Int32 = unsafe Glibc.open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw OpenFile.error(errno, "can't open the folder \(root)") }
    return descriptor
  }

  /// Opens each name within the directory before it, and never follows a link. A rename or a new
  /// link during the request therefore can't lead out of the folder.
  private func open(_ names: [String]) throws -> Int32 {
    var current: Int32 = try openRoot()
    for name in names {
      // O_NONBLOCK keeps a named pipe from blocking the thread. It doesn't affect regular files.
      let flags: Int32 = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC
      let (next, code): (Int32, Int32) = (unsafe openat(current, name, flags), errno)
      close(current)
      guard next >= 0 else {
        let isAbsent: Bool = [ENOENT, ENOTDIR, ELOOP, ENAMETOOLONG, EACCES, ENXIO].contains(code)
        throw isAbsent
          ? HTTPError.unknownPath : OpenFile.error(code, "can't open a file of \(root)")
      }
      current = next
    }
    return current
  }
}
