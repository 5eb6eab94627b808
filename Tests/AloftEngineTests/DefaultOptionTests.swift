import AloftEngine
import AloftSupervision
import Testing

/// An option's default value means the same whether it is assigned or not.
@Suite struct DefaultOptionTests {
  @Test func highWater() throws {
    var options = ConnectionOptions()
    options.writeHighWater = ConnectionOptions().writeHighWater
    let settings: ConnectionSettings = try options.validated()
    #expect(settings.readsOnIfOutgoing && settings.highWater == 64 << 10)
  }

  @Test func intensity() {
    let usual: SupervisorOptions.Intensity = SupervisorOptions().intensity
    #expect(usual.minimum == 16 && usual.fraction == 16)
    #expect(usual == .init(minimum: usual.minimum))
    #expect(usual == .init(fraction: usual.fraction))
    #expect(usual == .init(window: usual.window))
    #expect(usual == .init(consecutiveMax: usual.consecutiveMax))
  }
}
