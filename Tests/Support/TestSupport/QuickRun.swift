import Glibc
import Testing

/// Whether this is a run of `script/test --changed`, whose code isn't optimised.
public let isQuickRun: Bool = getenv("ALOFT_QUICK") != nil

extension Trait where Self == ConditionTrait {
  /// For a test that takes seconds without optimisation. `script/test --changed` leaves it out,
  /// unless `--filter` names it. Every other run has it.
  public static var slowInDebug: Self { .disabled(if: isQuickRun, "it is slow in a debug build") }
}
