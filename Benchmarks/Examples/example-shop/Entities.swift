// swift-format-ignore-file: OneCasePerLine

import AloftNode
import AloftNodeJSON

/// Holds seats for orders, and publishes how many are free.
struct Show: TypedEntity {
  enum Request: Codable { case add(seats: Int), hold(order: String) }
  static let kind: String = "show"
  var free: Int = 0

  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Int {
    switch request {
    case .add(let seats): free += seats
    case .hold(let order):
      try context.send(free > 0 ? .pay : .soldOut, to: Order.self, order)
      free = max(0, free - 1)
    }
    try context.publish(free, to: "seats \(context.name)")
    return free
  }
}

enum Payment: Effect, Equatable {
  case charge(cents: Int), refund(charge: String)
  var retry: EffectRetry { if case .refund = self { .init(attempts: .max) } else { .init() } }

  func run(_ run: EffectRun<Provider>) async throws -> String? {
    switch self {
    case .charge(let cents): try await run.environment.charge(cents, key: run.id)
    case .refund(let charge): try await run.environment.refund(charge)
    }
  }
}

/// Reserves a seat, and lapses unless it is paid within a quarter of an hour.
struct Order: TypedEntity {
  enum Request: Codable { case place(show: String, cents: Int), pay, soldOut, lapse }
  enum Status: String, Codable { case new, reserving, paying, confirmed, soldOut, lapsed }
  static let kind: String = "order"
  var (status, show, cents): (Status, String, Int) = (.new, "", 0)

  mutating func handle(_ request: Request, _ context: inout EntityContext) throws -> Status {
    switch (request, status) {
    case (.place(let show, let cents), .new):
      (status, self.show, self.cents) = (.reserving, show, cents)
      try context.send(.hold(order: context.name), to: Show.self, show)
    case (.soldOut, .reserving): status = .soldOut
    case (.pay, .reserving):
      status = .paying
      try context.perform(Payment.charge(cents: cents))
      try context.send(.lapse, to: Order.self, context.name, after: .seconds(900), id: "hold")
    case (.lapse, .paying):
      status = .lapsed
      try context.send(.add(seats: 1), to: Show.self, show)
    default: break
    }
    return status
  }

  mutating func finished(
    _ payment: Payment, _ result: Result<String?, EffectFailure>, _ context: inout EntityContext
  ) throws {
    guard case .charge = payment else { return }
    context.cancel(id: "hold")
    switch result {
    case .success(.some) where status == .paying: status = .confirmed
    case .success(let late?): try context.perform(Payment.refund(charge: late))
    case .failure(let doubt): try context.perform(Payment.refund(charge: doubt.id))
    case .success(nil): break
    }
    _ = try handle(.lapse, &context)
  }
}
