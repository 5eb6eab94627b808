#include "aloft_intrinsics.h"

_Thread_local aloft__thread_state aloft__thread;
