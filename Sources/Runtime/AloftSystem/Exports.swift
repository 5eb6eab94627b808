// The other modules get libc from here, so that a port has one place for what differs. None of them
// may export this module: its users would get libc, too.
@_exported public import Glibc
