// Locks on a node's files. A lock lasts while any copy of its descriptor is open, so a forked child
// would keep the next node out of the directory. The loop's shim closes such copies in the child.
#include <aloft_files.h>

#include <sys/file.h>
#include <unistd.h>

// Weak, for a program may use a log without event loops.
extern void aloft__own(int descriptor) __attribute__((weak));
extern void aloft__close(int descriptor) __attribute__((weak));

int aloft__file_lock(int descriptor) {
  if (aloft__own != NULL) { aloft__own(descriptor); }
  return flock(descriptor, LOCK_EX | LOCK_NB);
}

void aloft__file_close_locked(int descriptor) {
  if (aloft__close != NULL) {
    aloft__close(descriptor);
  } else {
    close(descriptor);
  }
}
