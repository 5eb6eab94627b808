// Where Valgrind's callgrind begins and ends to count a thread's instructions. Elsewhere these are
// a few instructions that do nothing.
#ifndef INSTRUCTION_MARKS_H
#define INSTRUCTION_MARKS_H

#if __has_include(<valgrind/callgrind.h>)
#include <valgrind/callgrind.h>
#else // nobody can count here
#define CALLGRIND_TOGGLE_COLLECT
#define CALLGRIND_START_INSTRUMENTATION
#define CALLGRIND_STOP_INSTRUMENTATION
#define CALLGRIND_ZERO_STATS
#define CALLGRIND_DUMP_STATS_AT(name) (void)(name)
#endif

// Turns counting on for the calling thread, or off again.
static inline void instruction_marks_toggle(void) { CALLGRIND_TOGGLE_COLLECT; }

// The same for all threads, with --instr-atstart=no.
static inline void instruction_marks_start_all(void) { CALLGRIND_START_INSTRUMENTATION; }
static inline void instruction_marks_stop_all(void) { CALLGRIND_STOP_INSTRUMENTATION; }

// What all threads do between these two is dumped to a file of its own, under the name.
static inline void instruction_marks_begin_part(void) { CALLGRIND_ZERO_STATS; }
static inline void instruction_marks_end_part(const char *name) { CALLGRIND_DUMP_STATS_AT(name); }

// Counts of the whole process, without Valgrind.
long instruction_marks_heap_bytes(void);
long instruction_marks_page_faults(void);

#endif
