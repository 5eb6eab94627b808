/// Options that have another name in C than in Swift.
private let namesOfC: [Substring: String] = [
  "writeLowWater": "low_water_bytes", "writeHighWater": "high_water_bytes",
  "writeQueueMax": "queued_bytes_max", "idleTimeout": "idle_timeout_ms",
  "connectTimeout": "connect_timeout_ms", "writeStallTimeout": "stall_timeout_ms",
  "lineBytesMax": "frame_bytes_max", "busyPoll": "busy_poll_us_max",
  "tcpKeepAlive": "tcp_keep_alive_s", "handshakeTimeout": "handshake_timeout_ms",
  "TLSClient.Options.serverName": "server_name", "ticketLifetime": "ticket_lifetime_s",
  "intensity.minimum": "restarts_min", "intensity.fraction": "restarts_percent",
  "intensity.consecutiveMax": "in_a_row_max", "intensity.window": "window_ms",
  "backoff.base": "backoff_ms", "backoff.most": "backoff_ms_max",
  "backoff.stableAfter": "stable_ms", "messageLimit": "message_ms_max",
  "progressLimit": "progress_ms", "idleMax": "idle_ms_max", "lifetimeMax": "lifetime_ms_max",
  "lifetimeJitter": "lifetime_jitter_percent", "leaseMax": "lease_ms_max",
  "checkEvery": "check_ms", "openMax": "open_ms_max", "checkMax": "answer_ms_max",
  "checkAfterIdle": "check_after_idle_ms", "openRetry": "open_retry_ms",
  "pause": "pause_ms", "pauseMax": "pause_ms_max", "idleCheckMax": "idle_check_ms_max",
]

/// An error message about options, with their names as in C: `connectionsMax` is `connections_max`.
func withNamesOfC(_ message: String) -> String {
  message.split(separator: " ", omittingEmptySubsequences: false).map { word in
    let name = word.prefix { $0.isLetter || $0 == "." }
    return (namesOfC[name] ?? snakeCase(name)) + word[name.endIndex...]
  }.joined(separator: " ")
}

private func snakeCase(_ name: Substring) -> String {
  var result = ""
  var former: Character = " "
  for character in name {
    if former.isLowercase, character.isUppercase {
      result += "_" + character.lowercased()
    } else {
      result.append(character)
    }
    former = character
  }
  return result
}
