// `core-throttle PERCENT PID...` moves processes to the core that it was started on, and leaves
// them that share of every two milliseconds, as a slower processor would. A control group's usual
// quota would stop them for most of 100 ms instead.
//
// It says `ready`, or `refused` if it may not have a real-time priority. It ends when its standard
// input closes, and after five minutes at the latest.
#include <dirent.h>
#include <poll.h>

#include "peer.h"

enum { PERIOD_NS = 2000000, PERIODS_MAX = 150000 };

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
  for (int period = 0; is_allowed && period < PERIODS_MAX; period++) {
    uint64_t until = peer_now() + (uint64_t)(PERIOD_NS - pause.tv_nsec);
    while (peer_now() < until) {}
    if (ppoll(&input, 1, &pause, NULL) > 0) break;
  }
  return 0;
}
