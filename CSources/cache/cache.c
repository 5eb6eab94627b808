// A target needs a source file; the functions are inline.
#include "aloft_cache.h"
