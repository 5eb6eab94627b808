import AloftSystem
import CCurl

/// The functions of libcurl. It is loaded at the first use, so that a gateway without remote
/// servers or keys needs neither it nor the libraries that it links.
@unsafe
struct LibCurl: @unchecked Sendable {
  // @unchecked: addresses of functions, which never change.
  typealias Handle = UnsafeMutableRawPointer?
  typealias Text = UnsafePointer<CChar>?
  typealias Count = UnsafeMutablePointer<Int32>
  typealias DataCallback = @convention(c) (UnsafeRawPointer?, Int, Int, Handle) -> Int
  typealias RequestCallback = @convention(c) (Handle, Text, Text, Int32, Int32) -> Int32
  typealias OpenedCallback = @convention(c) (Handle, Int32, Int32) -> Int32
  typealias ContextCallback = @convention(c) (Handle, Handle, Handle) -> Int32
  typealias SocketCallback = @convention(c) (Handle, Int32, Int32, Handle, Handle) -> Int32
  typealias TimerCallback = @convention(c) (Handle, Int, Handle) -> Int32

  /// The values of `CURLOPT_*`.
  enum Option: Int32 {
    case postFieldSize = 60
    case freshConnect = 74
    case forbidReuse = 75
    case httpVersion = 84
    case dnsCacheTimeout = 92
    case noSignal = 99
    case timeoutMilliseconds = 155
    case connectTimeoutMilliseconds = 156
    case tcpKeepAlive = 213
    case suppressConnectHeaders = 265
    case maxAgeConnection = 288
    case maxLifetimeConnection = 314
    case caCacheTimeout = 321
    case quickExit = 322
    case writeData = 10_001
    case url = 10_002
    case errorBuffer = 10_010
    case userAgent = 10_018
    case cookie = 10_022
    case httpHeader = 10_023
    case headerData = 10_029
    case cookieFile = 10_031
    case customRequest = 10_036
    case caInfo = 10_065
    case caPath = 10_097
    case share = 10_100
    case acceptEncoding = 10_102
    case contextData = 10_109
    case cookieList = 10_135
    case socketOptionData = 10_149
    case copyPostFields = 10_165
    case noProxy = 10_177
    case proxyCAInfo = 10_246
    case proxyCAPath = 10_247
    case prerequestData = 10_313
    case writeFunction = 20_011
    case headerFunction = 20_079
    case contextFunction = 20_108
    case socketOptionFunction = 20_148
    case prerequestFunction = 20_312
  }

  /// The values of `CURLMOPT_*`.
  enum MultiOption: Int32 {
    case quickExit = 21
    case socketData = 10_002
    case timerData = 10_005
    case socketFunction = 20_001
    case timerFunction = 20_004
  }

  /// The values of `CURLUPART_*`.
  enum URLPart: Int32 {
    case whole, scheme, user, password, options, host, port, path, query, fragment, zone
  }

  let easyInit: @convention(c) () -> Handle
  let easyCleanup: @convention(c) (Handle) -> Void
  let easyError: @convention(c) (Int32) -> UnsafePointer<CChar>
  let listAppend: @convention(c) (Handle, Text) -> Handle
  let listFree: @convention(c) (Handle) -> Void
  let multiInit: @convention(c) () -> Handle
  let multiCleanup: @convention(c) (Handle) -> Int32
  let multiAdd: @convention(c) (Handle, Handle) -> Int32
  let multiRemove: @convention(c) (Handle, Handle) -> Int32
  let socketAction: @convention(c) (Handle, Int32, Int32, Count) -> Int32
  let infoRead: @convention(c) (Handle, Count) -> UnsafePointer<aloft__curl_message>?
  let parseDate: @convention(c) (Text, UnsafeRawPointer?) -> Int
  let urlInit: @convention(c) () -> Handle
  let urlCleanup: @convention(c) (Handle) -> Void
  let shareCleanup: @convention(c) (Handle) -> Int32
  /// Such as "libcurl/7.88.1 OpenSSL/3.0.11 zlib/1.2.13".
  let version: String
  /// From `dlopen`. It also finds the functions of the libraries that libcurl links.
  let image: Handle
  /// From 7.87 on, a transfer can end without waiting for its lookup.
  private(set) var leavesLookups: Bool = false
  private let easySetOption: Handle
  private let multiSetOption: Handle
  private let easyGetInfo: Handle
  private let shareInit: @convention(c) () -> Handle
  private let shareSetOption: Handle
  private let urlSet: @convention(c) (Handle, Int32, Text, UInt32) -> Int32
  private let urlGet: @convention(c) (Handle, Int32, UnsafeMutablePointer<Text>, UInt32) -> Int32
  private let free: @convention(c) (Text) -> Void

  static let shared: Result<LibCurl, Complaint> = unsafe Result { () throws(Complaint) in
    try unsafe LibCurl()
  }

  private init() throws(Complaint) {
    func missing(_ reason: String? = nil) -> Complaint {
      let detail: String = unsafe reason ?? dlerror().map { unsafe String(cString: $0) } ?? ""
      return Complaint(
        "a URL needs libcurl 7.80 or later, which can't be loaded (\(detail)): "
          + "install it, on Debian the package libcurl4")
    }
    guard let library = unsafe dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL) else {
      throw missing()
    }
    func find<Function>(_ name: String) throws(Complaint) -> Function {
      guard let address = unsafe dlsym(library, "curl_" + name) else { throw missing() }
      return unsafe unsafeBitCast(address, to: Function.self)
    }
    unsafe easyInit = try find("easy_init")
    unsafe easyCleanup = try find("easy_cleanup")
    unsafe easyError = try find("easy_strerror")
    unsafe easySetOption = try find("easy_setopt")
    unsafe listAppend = try find("slist_append")
    unsafe listFree = try find("slist_free_all")
    unsafe multiInit = try find("multi_init")
    unsafe multiCleanup = try find("multi_cleanup")
    unsafe multiAdd = try find("multi_add_handle")
    unsafe multiRemove = try find("multi_remove_handle")
    unsafe multiSetOption = try find("multi_setopt")
    unsafe socketAction = try find("multi_socket_action")
    unsafe infoRead = try find("multi_info_read")
    unsafe parseDate = try find("getdate")
    unsafe easyGetInfo = try find("easy_getinfo")
    unsafe shareInit = try find("share_init")
    unsafe shareCleanup = try find("share_cleanup")
    unsafe shareSetOption = try find("share_setopt")
    unsafe urlInit = try find("url")
    unsafe urlCleanup = try find("url_cleanup")
    unsafe urlSet = try find("url_set")
    unsafe urlGet = try find("url_get")
    unsafe free = try find("free")
    let describe: @convention(c) () -> UnsafePointer<CChar> = try unsafe find("version")
    unsafe version = String(cString: describe())
    unsafe image = library
    // The first handle initialises the library.
    guard let easy = unsafe easyInit() else { throw missing("it has failed to start") }
    defer { unsafe easyCleanup(easy) }
    guard unsafe set(easy, .prerequestData, pointer: nil) else { throw missing("it is older") }
    unsafe leavesLookups = set(easy, .quickExit, number: 1)
  }

  @discardableResult
  func set(_ easy: Handle, _ option: Option, number: Int) -> Bool {
    unsafe aloft__curl_set_number(easySetOption, easy, option.rawValue, number) == 0
  }

  @discardableResult
  func set(_ easy: Handle, _ option: Option, pointer: UnsafeRawPointer?) -> Bool {
    unsafe aloft__curl_set_pointer(easySetOption, easy, option.rawValue, pointer) == 0
  }

  func set(multi: Handle, _ option: MultiOption, pointer: UnsafeRawPointer?) {
    _ = unsafe aloft__curl_set_pointer(multiSetOption, multi, option.rawValue, pointer)
  }

  func set(multi: Handle, _ option: MultiOption, number: Int) {
    _ = unsafe aloft__curl_set_number(multiSetOption, multi, option.rawValue, number)
  }

  /// Nil removes the part. Returns false if libcurl refuses the text.
  func set(url: Handle, _ part: URLPart, _ text: String?) -> Bool {
    unsafe urlSet(url, part.rawValue, text, 0) == 0
  }

  /// Nil for a part that is missing, and for the scheme's usual port.
  func get(url: Handle, _ part: URLPart) -> String? {
    var text: Text = nil
    // CURLU_NO_DEFAULT_PORT.
    guard unsafe urlGet(url, part.rawValue, &text, part == .port ? 2 : 0) == 0 else { return nil }
    defer { unsafe free(text) }
    return unsafe text.map { unsafe String(cString: $0) }
  }

  /// A share handle for cookies alone.
  func makeCookieShare() -> Handle {
    guard let share = unsafe shareInit() else { return nil }
    // CURLSHOPT_SHARE, CURL_LOCK_DATA_COOKIE.
    _ = unsafe aloft__curl_set_number(shareSetOption, share, 1, 2)
    return unsafe share
  }

  /// All that a handle knows, as lines of a Netscape cookie file. Expired ones are among them.
  func cookies(of easy: Handle) -> [String] {
    var first: UnsafeMutablePointer<aloft__curl_list>?
    // CURLINFO_COOKIELIST.
    _ = unsafe withUnsafeMutablePointer(to: &first) {
      unsafe aloft__curl_set_pointer(easyGetInfo, easy, 0x40_001C, $0)
    }
    defer { unsafe listFree(first) }
    var lines: [String] = []
    var next: UnsafeMutablePointer<aloft__curl_list>? = unsafe first
    while let item = unsafe next?.pointee {
      lines.append(unsafe String(cString: item.text))
      unsafe next = item.next
    }
    return lines
  }

  static func address<Function>(of callback: Function) -> UnsafeRawPointer {
    unsafe unsafeBitCast(callback, to: UnsafeRawPointer.self)
  }

  /// The object that was given as a callback's data.
  static func object<Object: AnyObject>(_ type: Object.Type, at data: Handle) -> Object {
    guard let data = unsafe data else { preconditionFailure("a callback without its data") }
    return unsafe Unmanaged<Object>.fromOpaque(data).takeUnretainedValue()
  }
}
