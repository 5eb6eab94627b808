#include "instruction_marks.h"

#include <malloc.h>
#include <sys/resource.h>

long instruction_marks_heap_bytes(void) {
  struct mallinfo2 heap = mallinfo2();
  return (long)(heap.uordblks + heap.hblkhd);
}

long instruction_marks_page_faults(void) {
  struct rusage usage;
  getrusage(RUSAGE_SELF, &usage);
  return usage.ru_minflt;
}
