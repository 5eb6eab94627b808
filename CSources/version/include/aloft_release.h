// The version of aloft/base.h, for modules that must not link the C interface.
#ifndef ALOFT_RELEASE_H
#define ALOFT_RELEASE_H

#include <stdint.h>

// ALOFT_VERSION: a byte each for the major version, the minor one and the patch.
uint32_t aloft__release(void);

#endif
