import Repository
import Testing

/// `Tests/c/ended.c` and `ended_node.c` call each function of libaloft and libaloft_node that can
/// meet a runtime which has ended.
struct LateCallTests {
  /// The beginnings of the names of functions that take nothing of a runtime's.
  private static let unrelated: [String] = [
    "aloft_close_reason_text", "aloft_err_name", "aloft_last_error_message",
    "aloft_message_set_tag",
    "aloft_message_tag", "aloft_message_take", "aloft_queue_close", "aloft_queue_pop",
    "aloft_queue_push", "aloft_queue_statistics_get", "aloft_runtime_attach", "aloft_set_allocator",
    "aloft_strerror", "aloft_version", "aloft_websocket_frame",
    "aloft_cursors_", "aloft_node_init_cluster", "aloft_node_recover", "aloft_node_restore",
    "aloft_session_for_each_field", "aloft_client_prefix_token",
  ]

  static func uncalled(exports: String, program: String) -> [String] {
    exports.split { $0.isWhitespace }.filter { $0.hasPrefix("aloft_") && $0.hasSuffix(";") }
      .map { String($0.dropLast()) }
      .filter { name in !program.contains("\(name)(") && !unrelated.contains { name.hasPrefix($0) }
      }
  }

  @Test("Each exported function is called after the runtime's end")
  func complete() throws {
    let missing: [String] = Self.uncalled(
      exports: try Checkout.current.text("CSources/abi/aloft.map").text,
      program: try Checkout.current.text("Tests/c/ended.c").text)
    #expect(missing.isEmpty, "call these in Tests/c/ended.c: \(missing)")
  }

  @Test("So is each that the library with nodes adds")
  func nodes() throws {
    let missing: [String] = Self.uncalled(
      exports: try Checkout.current.text("CSources/abi/aloft_node.map").text,
      program: try Checkout.current.text("Tests/c/ended.c").text
        + Checkout.current.text("Tests/c/ended_node.c").text)
    #expect(missing.isEmpty, "call these in Tests/c/ended_node.c: \(missing)")
  }

  @Test("The check sees a new function")
  func seeded() {
    let exports: String = "global:\n  aloft_old;\n  aloft_new;\n  aloft_version;\n"
    #expect(Self.uncalled(exports: exports, program: "aloft_old(x);") == ["aloft_new"])
  }
}
