import AloftAtomics
import AloftSupervision
import Testing

/// A limit of restarts takes effect, or is refused.
struct IntensityTests {
  @Test("A lower minimum alone is refused, with the name of the other option")
  func withoutEffect() {
    let error: AloftError? = #expect(throws: AloftError.self) {
      try SupervisorOptions(intensity: .init(minimum: 3)).validated()
    }
    #expect(error?.code == .invalidOption && error?.description.contains("fraction") == true)
  }

  @Test(
    "All that have an effect are taken",
    arguments: [
      SupervisorOptions.Intensity(), .init(minimum: 100), .init(fraction: 0.25),
      .init(fraction: 100), .init(minimum: 3, fraction: 0.25), .init(consecutiveMax: 3),
    ])
  func withEffect(intensity: SupervisorOptions.Intensity) throws {
    let limits: SupervisorLimits = try SupervisorOptions(intensity: intensity).validated()
    #expect(Int(limits.intensity.minimum) == intensity.minimum)
  }
}
