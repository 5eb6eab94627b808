/// Parses the three date formats that a recipient must accept (RFC 9110, 5.6.7).
package enum HTTPDate {
  private static let months: [String] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
  ]

  /// Returns the seconds since 1970, or nil for an invalid date.
  /// - Parameter now: the present time in those seconds, which gives a short year its century.
  package static func seconds(_ text: String, now: Int) -> Int? {
    var words: [Substring] = text.split { $0 == " " || $0 == "-" || $0 == ":" }
    if words.count == 7 {
      // The format of `asctime`: "Sun Nov  6 08:49:37 1994".
      words = [words[0], words[2], words[1], words[6]] + words[3...5] + ["GMT"]
    }
    guard words.count == 8, words[7] == "GMT",
      let month: Int = months.firstIndex(where: { $0 == words[2] }),
      let day: Int = number(words[1], in: 1...31), var year: Int = number(words[3], in: 0...9_999),
      let hour: Int = number(words[4], in: 0...23), let minute: Int = number(words[5], in: 0...59),
      let second: Int = number(words[6], in: 0...60)
    else { return nil }
    if words[3].utf8.count == 2 {
      let latest: Int = 1_970 + now / 31_556_952 + 50
      year = latest - (latest - year) % 100
    }
    let days: Int = daysBefore(month: month, of: year) + day - 1
    guard year > 0, days < daysBefore(month: month + 1, of: year) else { return nil }
    return ((days * 24 + hour) * 60 + minute) * 60 + second
  }

  private static func number(_ word: Substring, in range: ClosedRange<Int>) -> Int? {
    guard word.utf8.allSatisfy(\.isDigit), let value = Int(word) else { return nil }
    return range.contains(value) ? value : nil
  }

  /// Counts from 1970, in years that begin with March, so that a leap day comes last.
  /// - Parameter month: 0 for January, up to 12 for the next January.
  private static func daysBefore(month: Int, of year: Int) -> Int {
    let (years, months): (Int, Int) = month < 2 ? (year - 1, month + 10) : (year, month - 2)
    return years * 365 + years / 4 - years / 100 + years / 400 + (153 * months + 2) / 5 - 719_468
  }
}
