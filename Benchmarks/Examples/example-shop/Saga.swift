import AloftNodeJSON

/// The saga's test, which needs no node.
func checkSaga() throws {
  let shop = try EntityTestBed(Order.self, Show.self)
  try shop.call(Show.self, "gig", .add(seats: 2))
  let orders: [String] = ["ann", "bo", "cy"]
  for name in orders { try shop.call(Order.self, name, .place(show: "gig", cents: 2_500)) }
  try shop.finishEffect(of: Order.self, "ann", with: "charge 1")
  try shop.advance(by: .seconds(900))
  try shop.finishEffect(of: Order.self, "bo", with: "charge 2")
  let statuses: [Order.Status] = try orders.map { try shop.state(of: Order.self, $0).status }
  let refunds: [Payment] = try shop.effects(of: Order.self, "bo")
  let seats: [Int] = try shop.events(in: "seats gig", as: Int.self)
  precondition(statuses == [.confirmed, .lapsed, .soldOut])
  precondition(refunds == [.refund(charge: "charge 2")] && seats == [2, 1, 0, 0, 1])
  print("the saga holds")
}
