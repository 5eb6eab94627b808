/// The content types of files, by their extensions.
enum ContentTypes {
  private static let texts: [String: String] = [
    "css": "text/css", "csv": "text/csv", "htm": "text/html", "html": "text/html",
    "js": "text/javascript", "md": "text/markdown", "mjs": "text/javascript", "txt": "text/plain",
    "vtt": "text/vtt",
  ]
  private static let others: [String: String] = [
    "avif": "image/avif", "gif": "image/gif", "gz": "application/gzip", "ico": "image/x-icon",
    "jpeg": "image/jpeg", "jpg": "image/jpeg", "json": "application/json",
    "map": "application/json", "mp3": "audio/mpeg", "mp4": "video/mp4", "ogg": "audio/ogg",
    "otf": "font/otf", "pdf": "application/pdf", "png": "image/png", "svg": "image/svg+xml",
    "ttf": "font/ttf", "wasm": "application/wasm", "wav": "audio/wav", "webm": "video/webm",
    "webmanifest": "application/manifest+json", "webp": "image/webp", "woff": "font/woff",
    "woff2": "font/woff2", "xml": "application/xml", "zip": "application/zip",
  ]

  /// Returns a file's type. Browsers download a file with an unknown extension, and never run it.
  static func type(ofFile name: String) -> String {
    let suffix: String = name.split(separator: ".").dropFirst().last?.lowercased() ?? ""
    return texts[suffix].map { $0 + "; charset=utf-8" } ?? others[suffix]
      ?? "application/octet-stream"
  }
}
