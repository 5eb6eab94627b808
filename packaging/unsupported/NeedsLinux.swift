// Much of Aloft would compile for macOS and be wrong there: a thread's identity, the balancing of
// listeners and the durability of `fsync` all differ. Package.swift makes every target wait for
// this one, and script/parts/linux-only prints the same sentence.
#if !os(Linux)
  #error("Aloft runs on Linux alone: build it in a Linux container, as docs/start/INSTALL.md says.")
#endif
