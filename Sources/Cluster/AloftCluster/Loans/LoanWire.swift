import AloftClientCore
package import AloftMembership
package import AloftSession

/// The form of loans between nodes. Only a node that has asked for a loan gets one.
package enum LoanWire {
  /// An answer that brings a copy.
  package struct Answer {
    /// The result of the request.
    package let outcome: SessionOutcome
    /// The loan of the copy.
    package let loan: SessionLoan
    /// The session; valid as long as the answer's bytes.
    package let copy: SessionView
  }

  /// No `SessionCode`, with which other answers begin.
  private static var marker: UInt8 { 0xFF }

  /// The loan, the request's outcome, and then the session as the answer to a read.
  package static func put(_ answer: Answer, _ writer: inout ByteWriter) {
    writer.put(marker)
    writer.put(answer.loan.number)
    writer.put(answer.loan.term)
    writer.put(answer.loan.holder.rawValue)
    writer.put(answer.loan.endsAtMs)
    SessionWire.put(answer.outcome, nil, &writer)
    SessionWire.put(SessionOutcome(.done, version: answer.copy.version), answer.copy, &writer)
  }

  /// Nil for an answer without a loan, and for a malformed one.
  package static func answer(_ bytes: UnsafeRawBufferPointer) -> Answer? {
    var reader = unsafe ByteReader(bytes)
    guard (try? reader.byte()) == marker,
      let loan = try? SessionLoan(
        number: reader.long(), term: reader.long(), holder: Incarnation(rawValue: reader.long()),
        endsAtMs: reader.long()),
      case let rest = unsafe reader.rest(), rest.count > SessionOutcome.byteCount,
      let (outcome, _) = unsafe SessionWire.answer(
        .init(rebasing: rest[..<SessionOutcome.byteCount])),
      let copy = unsafe SessionWire.answer(.init(rebasing: rest[SessionOutcome.byteCount...]))?.1,
      copy.firstEvent <= copy.nextEvent, copy.nextEvent - copy.firstEvent <= UInt16.max
    else { return nil }
    return Answer(outcome: outcome, loan: loan, copy: copy)
  }

  /// What precedes a holder's write: the loan that it gives back, and the write's own kind.
  static func put(returning loan: UInt64, kind: UInt8, _ writer: inout ByteWriter) {
    writer.put(loan)
    writer.put(kind)
  }

  /// A holder's write.
  package static func write(
    _ bytes: UnsafeRawBufferPointer
  ) -> (loan: UInt64, kind: UInt8, message: UnsafeRawBufferPointer)? {
    var reader = unsafe ByteReader(bytes)
    return try? unsafe (reader.long(), reader.byte(), reader.rest())
  }
}
