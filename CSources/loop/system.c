// What the loop needs from the system beside sockets.
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>
#include "internal.h"

int aloft__thread_start(void (*entry)(void *), void *argument, uv_thread_t *thread) {
  return uv_thread_create(thread, entry, argument);
}

int aloft__thread_join(uv_thread_t *thread) { return uv_thread_join(thread); }

static void try_to_unshare(void *status) {
  *(int *)status = unshare(CLONE_FILES) == 0 ? 0 : -errno;
}

int aloft__may_unshare_descriptors(void) {
  uv_thread_t thread;
  int answer = 0;
  int status = uv_thread_create(&thread, try_to_unshare, &answer);
  if (status == 0) status = uv_thread_join(&thread);
  return status != 0 ? status : answer;
}

uint64_t aloft__now(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

// The interface behind '%' in an address, by name or number; 0 for none that is there.
static uint32_t scope_of(const char *zone) {
  char *end;
  uint32_t scope = if_nametoindex(zone);
  if (scope != 0 || *zone < '0' || *zone > '9') return scope;
  unsigned long number = strtoul(zone, &end, 10);
  return *end == '\0' && number <= UINT32_MAX ? (uint32_t)number : 0;
}

int aloft__parse_address(const char *host, uint16_t port, struct sockaddr_storage *out,
                         socklen_t *length) {
  struct sockaddr_in *v4 = (struct sockaddr_in *)out;
  struct sockaddr_in6 *v6 = (struct sockaddr_in6 *)out;
  memset(out, 0, sizeof *out);
  if (inet_pton(AF_INET, host, &v4->sin_addr) == 1) {
    v4->sin_family = AF_INET;
    v4->sin_port = htons(port);
    *length = sizeof *v4;
    return 0;
  }
  char address[INET6_ADDRSTRLEN];
  const char *zone = strchr(host, '%');
  size_t bytes = zone != NULL ? (size_t)(zone - host) : strlen(host);
  if (bytes >= sizeof address) return -EINVAL;
  memcpy(address, host, bytes);
  address[bytes] = '\0';
  if (inet_pton(AF_INET6, address, &v6->sin6_addr) != 1) return -EINVAL;
  v6->sin6_family = AF_INET6;
  v6->sin6_port = htons(port);
  *length = sizeof *v6;
  if (zone == NULL) return 0;
  v6->sin6_scope_id = scope_of(zone + 1);
  return v6->sin6_scope_id != 0 ? 0 : -ENODEV;
}

int aloft__unix_address(const char *path, size_t path_length, struct sockaddr_storage *out,
                        socklen_t *length) {
  struct sockaddr_un *local = (struct sockaddr_un *)out;
  memset(out, 0, sizeof *out);
  if (path_length == 0 || path_length >= sizeof local->sun_path) return -ENAMETOOLONG;
  local->sun_family = AF_UNIX;
  memcpy(local->sun_path, path, path_length);
  // A leading NUL is the abstract name space, where the length counts.
  *length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + path_length +
                        (path[0] != '\0'));
  return 0;
}

// Writes an address and, where it has one, its interface: by name, or by number if that has gone.
static int format_v6(const struct sockaddr_in6 *v6, char *host, size_t host_bytes) {
  if (inet_ntop(AF_INET6, &v6->sin6_addr, host, (socklen_t)host_bytes) == NULL) return -errno;
  if (v6->sin6_scope_id == 0) return (int)strlen(host);
  char zone[IF_NAMESIZE];
  if (if_indextoname(v6->sin6_scope_id, zone) == NULL) {
    snprintf(zone, sizeof zone, "%u", v6->sin6_scope_id);
  }
  size_t bytes = strlen(host);
  snprintf(host + bytes, host_bytes - bytes, "%%%s", zone);
  return (int)strlen(host);
}

int aloft__format_address(const struct sockaddr_storage *address, socklen_t length, char *host,
                          size_t host_bytes, uint16_t *port) {
  *port = 0;
  if (address->ss_family == AF_INET) {
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)address;
    *port = ntohs(v4->sin_port);
    if (inet_ntop(AF_INET, &v4->sin_addr, host, (socklen_t)host_bytes) == NULL) return -errno;
    return (int)strlen(host);
  }
  if (address->ss_family == AF_INET6) {
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)address;
    *port = ntohs(v6->sin6_port);
    return format_v6(v6, host, host_bytes);
  }
  if (address->ss_family != AF_UNIX) return -EAFNOSUPPORT;
  const struct sockaddr_un *local = (const struct sockaddr_un *)address;
  size_t bytes = length > offsetof(struct sockaddr_un, sun_path)
                     ? length - offsetof(struct sockaddr_un, sun_path) : 0;
  // A path may end with a NUL byte; a name of the abstract name space begins with one.
  if (bytes > 0 && local->sun_path[0] != '\0') bytes = strnlen(local->sun_path, bytes);
  if (bytes > host_bytes) return -ENAMETOOLONG;
  memcpy(host, local->sun_path, bytes);
  return (int)bytes;
}

// The limit as it was, and as it is since it was raised here; both 0 before that.
static _Atomic rlim_t limit_given, limit_raised;
static pthread_mutex_t raising = PTHREAD_MUTEX_INITIALIZER;

void aloft__descriptor_limit_restore(void) {
  struct rlimit files;
  rlim_t raised = limit_raised;
  // Whatever the application has set itself since then stays.
  if (raised == 0 || syscall(SYS_prlimit64, 0, RLIMIT_NOFILE, NULL, &files) != 0) return;
  if (files.rlim_cur != raised) return;
  files.rlim_cur = limit_given;
  syscall(SYS_prlimit64, 0, RLIMIT_NOFILE, &files, NULL);
}

static void raise_limit(uint64_t wanted, struct rlimit *files) {
  struct rlimit more = *files;
  more.rlim_cur = wanted < files->rlim_max ? (rlim_t)wanted : files->rlim_max;
  if (setrlimit(RLIMIT_NOFILE, &more) != 0) return;
  if (limit_raised == 0) pthread_atfork(NULL, NULL, aloft__descriptor_limit_restore);
  if (files->rlim_cur != limit_raised) limit_given = files->rlim_cur;
  limit_raised = more.rlim_cur;
  *files = more;
}

int aloft__descriptor_limit(uint64_t wanted, uint64_t *limit, uint64_t *in_use) {
  struct rlimit files;
  pthread_mutex_lock(&raising);
  int status = getrlimit(RLIMIT_NOFILE, &files) == 0 ? 0 : -errno;
  // Shells and service managers begin with 1,024, for the sake of select(), and allow more to who
  // asks. No more than is needed is asked for.
  if (status == 0 && files.rlim_cur < wanted && files.rlim_cur < files.rlim_max) {
    raise_limit(wanted, &files);
  }
  pthread_mutex_unlock(&raising);
  if (status != 0) return status;
  *limit = files.rlim_cur == RLIM_INFINITY ? UINT64_MAX : (uint64_t)files.rlim_cur;
  *in_use = 0;
  DIR *held = opendir("/proc/self/fd");
  if (held == NULL) return -errno;
  while (readdir(held) != NULL) ++*in_use;
  closedir(held);
  *in_use -= 3; // ".", ".." and the directory itself
  return 0;
}

void aloft__descriptor_table_grow(int descriptor, uint64_t entries) {
  struct rlimit files;
  if (getrlimit(RLIMIT_NOFILE, &files) != 0) return;
  if (entries > files.rlim_cur) entries = files.rlim_cur;
  if (entries > DESCRIPTOR_TABLE_AHEAD_MAX) entries = DESCRIPTOR_TABLE_AHEAD_MAX;
  // The table stays as large as it has been. If this fails, it grows step by step.
  int last = fcntl(descriptor, F_DUPFD_CLOEXEC, (int)entries - 1);
  if (last >= 0) close(last);
}

// The processors of a pinned thread before it was; none for other threads.
static _Thread_local cpu_set_t unpinned;

void aloft__unpin(void) {
  if (CPU_COUNT(&unpinned) > 0) syscall(SYS_sched_setaffinity, 0, sizeof unpinned, &unpinned);
}

int aloft__pin_thread(int cpu) {
  cpu_set_t set;
  (void)sched_getaffinity(0, sizeof unpinned, &unpinned);
  CPU_ZERO(&set);
  CPU_SET(cpu, &set);
  return sched_setaffinity(0, sizeof set, &set) == 0 ? 0 : -errno;
}

void aloft__helper_thread(const char *name) {
  cpu_set_t set;
  if (sched_getaffinity(getpid(), sizeof set, &set) == 0) sched_setaffinity(0, sizeof set, &set);
  (void)pthread_setname_np(pthread_self(), name);
}

int aloft__may_pin_thread(int cpu) {
  cpu_set_t before, set;
  if (cpu < 0 || cpu >= CPU_SETSIZE) return -EINVAL;
  // With more processors than a set holds nothing is known.
  if (sched_getaffinity(0, sizeof before, &before) != 0 || CPU_ISSET(cpu, &before)) return 0;
  // The caller may be pinned itself: only an attempt shows what its cpuset allows.
  CPU_ZERO(&set);
  CPU_SET(cpu, &set);
  if (sched_setaffinity(0, sizeof set, &set) != 0) return -errno;
  (void)sched_setaffinity(0, sizeof before, &before);
  return 0;
}

const char *aloft__error_name(int status) { return uv_err_name(status); }

const char *aloft__error_text(int status) { return uv_strerror(status); }

int aloft__check_unfiltered(void) {
  int file = open("/proc/thread-self/status", O_RDONLY | O_CLOEXEC);
  if (file < 0) return -errno;
  char text[4096];
  ssize_t length = read(file, text, sizeof text - 1);
  close(file);
  text[length > 0 ? length : 0] = '\0';
  return strstr(text, "\nSeccomp:\t0\n") != NULL ? 0 : -EPERM;
}
