extension HTTPRequestHead {
  /// The head of a request that another server has read, and whose framing is that one's affair.
  package init(method: HTTPMethod, target: String, fields given: HTTPFields) {
    self.init()
    self.method = method
    fields.bytes = Array(target.utf8)
    fields.start = fields.bytes.count
    targetRange = 0..<fields.start
    pathRange = 0..<(fields.bytes.firstIndex(of: UInt8(ascii: "?")) ?? fields.start)
    for (name, value) in given {
      fields.add(name, value)
      if name.lowercased() == "host", let mark = fields.marks.last { hostRange = Range(mark.value) }
    }
  }
}
