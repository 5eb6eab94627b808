import AloftEngine
import CAloft

/// What an `aloft_pool` points to. It is held by the application until `aloft_pool_destroy`, and by
/// its callbacks until nothing is open any more.
typealias CPool = PoolStore<CResource>

/// A resource of the application's, of which a pool knows no more than the pointer.
@safe
struct CResource: @unchecked Sendable {
  // @unchecked: the application has given it away.
  let pointer: UnsafeMutableRawPointer
  init(_ pointer: UnsafeMutableRawPointer) { unsafe self.pointer = unsafe pointer }
}

extension PoolStore: OpaqueObject where Resource == CResource {
  static var parameter: StaticString { "pool" }
}

extension PoolStore where Resource == CResource {
  /// The resource of a lease; NULL when the pool has taken that back already.
  func pointer(of lease: UInt64) -> UnsafeMutableRawPointer? {
    unsafe place(of: lease).pointee?.pointer
  }

  /// Every pool of the C API has these.
  var callbacks: PoolCallbacks { unsafe unsafeDowncast(home.handler, to: PoolCallbacks.self) }
}

/// Opens, closes and checks by calling the application.
@safe
final class PoolCallbacks: ReportedResources<CResource>, @unchecked Sendable {
  // @unchecked: immutable.
  private let app: Callbacks<aloft_pool_callbacks>
  let waits = WaitTable()

  init(
    _ source: UnsafePointer<aloft_pool_callbacks>?, _ context: UnsafeMutableRawPointer?
  ) throws(AloftError) {
    app = unsafe try Callbacks(source, aloft_pool_callbacks(), context)
    guard unsafe app.functions.on_open != nil else { throw .null("on_open") }
    guard unsafe app.functions.on_close != nil else { throw .null("on_close") }
    super.init()
  }

  override var hasCheck: Bool { unsafe app.functions.on_check != nil }
  override var hasReset: Bool { unsafe app.functions.on_reset != nil }

  override func open(_ slot: Int, upstream: Int, of pool: CPool) {
    unsafe app.functions.on_open(pool.pointer, UInt32(slot), UInt32(upstream), app.context)
  }

  override func close(_ resource: CResource, in slot: Int, of pool: CPool) {
    unsafe app.functions.on_close(pool.pointer, UInt32(slot), resource.pointer, app.context)
  }

  override func check(_ resource: CResource, in slot: Int, of pool: CPool) {
    unsafe app.functions.on_check?(pool.pointer, UInt32(slot), resource.pointer, app.context)
  }

  override func reset(_ resource: CResource, in slot: Int, of pool: CPool) {
    unsafe app.functions.on_reset?(pool.pointer, UInt32(slot), resource.pointer, app.context)
  }

  override func ended() { unsafe app.functions.on_drained?(app.context) }
}
