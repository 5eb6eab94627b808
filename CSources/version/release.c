#include "aloft_release.h"

#include "../../include/aloft/base.h"

uint32_t aloft__release(void) { return ALOFT_VERSION; }
