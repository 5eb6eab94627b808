import CAloft

/// Aloft's version, such as `1.2.3`. It is defined in `include/aloft/base.h`.
package let aloftVersion: String =
  "\(ALOFT_VERSION_MAJOR).\(ALOFT_VERSION_MINOR).\(ALOFT_VERSION_PATCH)"
