// `core-throttle PERCENT PID...` moves processes to the core that it was started on, and leaves
// them that share of every two milliseconds, as a slower processor would. A control group's usual
// quota would stop them for most of 100 ms instead.
//
// It says `ready`, or `refused` if it may not have a real-time priority. It ends when its standard
// input closes, and after five minutes at the latest.
//
// Its own share goes to additions, whose rate shows what other guests of the host take of the core.
// It answers each line with `did core_speed_min_pct` and the rate of the slowest second since the
// last line, as a share of the fastest second of all.
#include <dirent.h>
#include <poll.h>
#include <unistd.h>

#include "peer.h"

enum { PERIOD_NS = 2000000, PERIODS_MAX = 150000, PERIODS_A_SECOND = 1000000000 / PERIOD_NS };

// A process or a thread may have ended since it was listed.
static void move_threads(const char *process, const cpu_set_t *cores) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/task", atoi(process));
  DIR *threads = opendir(path);
  if (!threads) return;
  for (struct dirent *entry = readdir(threads); entry; entry = readdir(threads))
    if (entry->d_name[0] != '.') sched_setaffinity(atoi(entry->d_name), sizeof *cores, cores);
  closedir(threads);
}

static struct {
  uint64_t rounds, nanoseconds;
  // Rounds in a nanosecond; 0 before a second is over.
  double slowest, fastest;
} speed;

// Independent additions, because one chain of them would leave room for the core's other thread.
static void add_for(uint64_t nanoseconds) {
  uint64_t began = peer_now(), now = began, a = 0, b = 0, c = 0, d = 0, e = 0, f = 0;
  for (; now < began + nanoseconds; now = peer_now(), speed.rounds++)
    for (uint64_t at = 0; at < 1000; at++) {
      a += at, b += at, c += at, d += at, e += at, f += at;
      __asm__ volatile("" : "+r"(a), "+r"(b), "+r"(c), "+r"(d), "+r"(e), "+r"(f));
    }
  speed.nanoseconds += now - began;
}

static void end_second(void) {
  double rate = (double)speed.rounds / (double)speed.nanoseconds;
  if (speed.slowest == 0 || rate < speed.slowest) speed.slowest = rate;
  if (rate > speed.fastest) speed.fastest = rate;
  speed.rounds = speed.nanoseconds = 0;
}

// Returns false when the input has closed.
static bool answer(void) {
  char line[64];
  if (read(0, line, sizeof line) <= 0) return false;
  if (speed.slowest == 0) puts("did");
  else printf("did core_speed_min_pct %.1f\n", 100 * speed.slowest / speed.fastest);
  speed.slowest = 0;
  return fflush(stdout) == 0;
}

int main(int count, char **words) {
  int percent = count > 1 ? atoi(words[1]) : 0;
  if (percent < 10 || percent > 99) peer_fail("usage: core-throttle PERCENT PID..., from 10 to 99");
  cpu_set_t cores;
  if (sched_getaffinity(0, sizeof cores, &cores) != 0 || CPU_COUNT(&cores) != 1)
    peer_fail("core-throttle must be started on one core");
  for (int at = 2; at < count; at++) move_threads(words[at], &cores);

  struct sched_param lowest = {.sched_priority = 1};
  bool is_allowed = sched_setscheduler(0, SCHED_FIFO, &lowest) == 0;
  puts(is_allowed ? "ready" : "refused");
  fflush(stdout);
  struct timespec pause = {.tv_nsec = PERIOD_NS / 100 * percent};
  struct pollfd input = {.fd = 0, .events = POLLIN};
  for (int period = 1; is_allowed && period <= PERIODS_MAX; period++) {
    add_for((uint64_t)(PERIOD_NS - pause.tv_nsec));
    if (period % PERIODS_A_SECOND == 0) end_second();
    if (ppoll(&input, 1, &pause, NULL) > 0 && !answer()) break;
  }
  return 0;
}
