// A memory barrier on all threads of the process, by mprotect() or by membarrier().
//
// A program may install a seccomp filter at any time, also for another thread, and the filter may
// kill for a call that it doesn't list. No check before the call can exclude that. So membarrier()
// is used only on request, whereas malloc() needs mprotect() anyway.
#include <errno.h>
#include <linux/membarrier.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>
#include "internal.h"
#ifdef __x86_64__
#include <cpuid.h>
#endif

// Whether the kernel has to interrupt other cores to flush their TLBs. Arm's processors, and AMD's
// with INVLPGB, broadcast a flush instead, which orders no other memory.
static int flushes_by_interrupt(void) {
#ifdef __x86_64__
  const unsigned invlpgb = 1u << 3;
  unsigned eax, ebx, ecx, edx;
  return __get_cpuid(0x80000008, &eax, &ebx, &ecx, &edx) && (ebx & invlpgb) == 0;
#else
  return 0;
#endif
}

aloft__barrier_kind aloft__barrier_choose(void) {
  const char *setting = getenv("ALOFT_MEMBARRIER");
  if (setting != NULL && strcmp(setting, "0") == 0) return ALOFT__BARRIER_NONE;
  if (setting != NULL && strcmp(setting, "1") == 0) return ALOFT__BARRIER_MEMBARRIER;
  return flushes_by_interrupt() ? ALOFT__BARRIER_PAGE : ALOFT__BARRIER_NONE;
}

static int call(int command) { return syscall(SYS_membarrier, command, 0, 0) == 0 ? 0 : -errno; }

int aloft__membarrier_register(void) { return call(MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED); }

int aloft__membarrier(void) { return call(MEMBARRIER_CMD_PRIVATE_EXPEDITED); }

// The page lies between two inaccessible ones, so the kernel never merges it with a neighbour.
static size_t page_bytes(void) { return (size_t)getpagesize(); }

void *aloft__barrier_page_create(void) {
  char *pages = mmap(NULL, 3 * page_bytes(), PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  return pages == MAP_FAILED ? NULL : pages + page_bytes();
}

void aloft__barrier_page_destroy(void *page) {
  munmap((char *)page - page_bytes(), 3 * page_bytes());
}

int aloft__barrier_page_pass(void *page) {
  if (mprotect(page, page_bytes(), PROT_READ | PROT_WRITE) != 0) return -errno;
  // The kernel flushes only for a page that is present and writable. This is the caller's own
  // fence, too.
  __atomic_add_fetch((unsigned *)page, 1, __ATOMIC_SEQ_CST);
  return mprotect(page, page_bytes(), PROT_READ) == 0 ? 0 : -errno;
}
