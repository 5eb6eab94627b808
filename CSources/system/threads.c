#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "aloft_intrinsics.h"

void aloft__thread_set_name(const char *name) { prctl(PR_SET_NAME, name, 0, 0, 0); }

int aloft__thread_id(void) { return (int)syscall(SYS_gettid); }
