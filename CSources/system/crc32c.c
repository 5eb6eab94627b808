// CRC-32C by the processor's own instruction.
#include <string.h>

#include "aloft_intrinsics.h"

#ifdef __x86_64__
#include <cpuid.h>
#include <stdatomic.h>

// Asked once, because a hypervisor traps CPUID.
static bool has_instruction(void) {
  enum { UNKNOWN, ABSENT, PRESENT };
  static atomic_int known = UNKNOWN;
  int answer = atomic_load_explicit(&known, memory_order_relaxed);
  if (answer == UNKNOWN) {
    unsigned a, b, c, d;
    answer = __get_cpuid(1, &a, &b, &c, &d) && (c & bit_SSE4_2) ? PRESENT : ABSENT;
    atomic_store_explicit(&known, answer, memory_order_relaxed);
  }
  return answer == PRESENT;
}

__attribute__((target("sse4.2"))) static uint32_t add(uint32_t sum, const uint8_t *bytes,
                                                      size_t count) {
  uint64_t value = ~sum;
  for (; count >= 8; bytes += 8, count -= 8) {
    uint64_t word;
    memcpy(&word, bytes, 8);
    value = __builtin_ia32_crc32di(value, word);
  }
  for (; count > 0; bytes++, count--) value = __builtin_ia32_crc32qi((uint32_t)value, *bytes);
  return ~(uint32_t)value;
}
#elif defined(__AARCH64EL__)
#include <arm_acle.h>
#include <sys/auxv.h>

// It is optional before Armv8.1.
static bool has_instruction(void) { return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0; }

__attribute__((target("+crc"))) static uint32_t add(uint32_t sum, const uint8_t *bytes,
                                                    size_t count) {
  uint32_t value = ~sum;
  for (; count >= 8; bytes += 8, count -= 8) {
    uint64_t word;
    memcpy(&word, bytes, 8);
    value = __crc32cd(value, word);
  }
  for (; count > 0; bytes++, count--) value = __crc32cb(value, *bytes);
  return ~value;
}
#endif

bool aloft__crc32c(uint32_t *sum, const void *bytes, size_t count) {
#if defined(__x86_64__) || defined(__AARCH64EL__)
  if (!has_instruction()) return false;
  *sum = add(*sum, bytes, count);
  return true;
#else
  (void)sum, (void)bytes, (void)count;
  return false;
#endif
}
