// Descriptors: the limit that a shell gives is raised to what is needed, and children have it as it
// was given; a number that can't be had is refused with its reason, and runtimes that come and go
// leave none behind.
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include "check.h"
#include "descriptors.h"
#include "sockets.h"

static void come_and_go(uint32_t flags) {
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks};
  aloft_runtime_options options = {.struct_size = sizeof options, .event_loops = 3,
                                   .connections_max = 16, .flags = flags};
  int round, before = 0;
  for (round = 0; round < 8; round++) {
    aloft_runtime *runtime;
    OK(aloft_runtime_create(&options, &runtime));
    OK(aloft_listen(runtime, "127.0.0.1:0", NULL, &callbacks, NULL, NULL));
    OK(aloft_runtime_destroy(runtime));
    if (round == 0) before = held_descriptors(); // libuv keeps a few for the process
  }
  CHECK(held_descriptors() == before);
}

static void set(rlim_t now, rlim_t most) {
  struct rlimit limit;
  limit.rlim_cur = now;
  limit.rlim_max = most;
  CHECK(setrlimit(RLIMIT_NOFILE, &limit) == 0);
}

static latch asked = LATCH_INIT(1);
static int answer;

static void on_end(int exit_code, int signal, void *context) {
  (void)context;
  CHECK(signal == 0);
  answer = exit_code;
  latch_down(&asked);
}

// What programs find that this process starts, by fork and by a supervisor.
static void ask_children(aloft_runtime *runtime) {
  const char *const words[] = {"-c", "test \"$(ulimit -n)\" = 1024 && exit 7", NULL};
  aloft_process_callbacks callbacks = {.struct_size = sizeof callbacks, .on_end = on_end};
  aloft_process_options options = {.struct_size = sizeof options, .path = "/bin/sh",
                                   .arguments = words, .restart = ALOFT_TEMPORARY};
  aloft_supervisor *supervisor;
  int status;
  pid_t child = fork();
  if (child == 0) {
    execl(options.path, "sh", words[0], words[1], (char *)NULL);
    _exit(127);
  }
  CHECK(waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) == 7);
  OK(aloft_supervisor_create(runtime, 0, NULL, NULL, NULL, &supervisor));
  OK(aloft_supervisor_add_process(supervisor, "p", &options, &callbacks, NULL));
  latch_wait(&asked);
  CHECK(answer == 7);
  OK(aloft_supervisor_destroy(supervisor, NULL, NULL));
}

// A fresh shell: 1,024 now, more for who asks. Then a service that may not have more.
static void in_a_shell(void) {
  aloft_runtime_options options = {.struct_size = sizeof options};
  aloft_runtime *runtime;
  struct rlimit limit;
  set(1024, 20000);
  OK(aloft_runtime_create(NULL, &runtime));
  ask_children(runtime);
  OK(aloft_runtime_destroy(runtime));
  CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur > 16384);
  set(600, 600);
  OK(aloft_runtime_create(NULL, &runtime)); // as many as there is room for
  OK(aloft_runtime_destroy(runtime));
  options.connections_max = 5000;
  EXPECT(ALOFT_EMFILE, aloft_runtime_create(&options, &runtime));
  CHECK(strstr(aloft_last_error_message(), "5000") != NULL);
  CHECK(strstr(aloft_last_error_message(), "limit of 600") != NULL);
}

enum { CROWD = 19000, FILES = 700 };
static latch crowded = LATCH_INIT(CROWD);

static void on_open(aloft_connection connection, void *context) {
  (void)connection, (void)context;
  latch_down(&crowded);
}

// The clients' process. It gets the port from `orders`, and ends when that is closed.
static void connect_crowd(int orders) {
  const struct linger reset = {.l_onoff = 1};
  struct sockaddr_in server = {.sin_family = AF_INET}, local = {.sin_family = AF_INET};
  const int on = 1;
  int port;
  set(20000, 20000);
  CHECK(read(orders, &port, sizeof port) == sizeof port);
  server.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  server.sin_port = htons((uint16_t)port);
  for (uint32_t i = 0; i < CROWD; i++) {
    int client = socket(AF_INET, SOCK_STREAM, 0);
    local.sin_addr.s_addr = htonl(INADDR_LOOPBACK + 1 + i % 8);
    CHECK(setsockopt(client, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) == 0);
    CHECK(setsockopt(client, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on) == 0);
    CHECK(bind(client, (struct sockaddr *)&local, sizeof local) == 0);
    CHECK(connect(client, (struct sockaddr *)&server, sizeof server) == 0);
  }
  CHECK(read(orders, &port, sizeof port) == 0);
  _exit(0);
}

// A runtime without options holds nearly as many connections as the limit allows, and leaves
// descriptors for the program's files.
static void with_a_crowd(void) {
  aloft_callbacks callbacks = {.struct_size = sizeof callbacks, .on_open = on_open};
  aloft_statistics statistics = {.struct_size = sizeof statistics};
  aloft_runtime *runtime;
  aloft_listener listener;
  int orders[2], status;
  set(1024, 20000);
  CHECK(pipe(orders) == 0);
  pid_t clients = fork();
  close(orders[clients == 0]);
  if (clients == 0) connect_crowd(orders[0]);
  OK(aloft_runtime_create(NULL, &runtime));
  for (int i = 0; i < FILES; i++) CHECK(dup(1) >= 0);
  OK(aloft_listen(runtime, "127.0.0.1:0", NULL, &callbacks, NULL, &listener));
  int port = aloft_listener_port(runtime, listener);
  CHECK(write(orders[1], &port, sizeof port) == sizeof port);
  latch_wait(&crowded);
  OK(aloft_statistics_get(runtime, ALOFT_ALL_LOOPS, &statistics));
  CHECK(statistics.connections_open == CROWD && statistics.refused == 0);
  close(orders[1]);
  CHECK(waitpid(clients, &status, 0) == clients && status == 0);
  OK(aloft_runtime_destroy(runtime));
}

// As a container does it: no thread may have a descriptor table of its own.
static void in_a_container(void) {
  struct sock_filter rules[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_unshare, 0, 1),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
      BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
  };
  struct sock_fprog program = {sizeof rules / sizeof *rules, rules};
  aloft_runtime_options options = {.struct_size = sizeof options, .connections_max = 16,
                                   .flags = ALOFT_PRIVATE_DESCRIPTORS};
  aloft_runtime *runtime;
  CHECK(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0);
  CHECK(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0);
  EXPECT(ALOFT_EPERM, aloft_runtime_create(&options, &runtime));
  CHECK(strstr(aloft_last_error_message(), "container") != NULL);
  options.flags = 0;
  OK(aloft_runtime_create(&options, &runtime));
  OK(aloft_runtime_destroy(runtime));
}

// In a process of its own, for it changes what the process may do.
static void apart(void (*body)(void)) {
  int status;
  pid_t child = fork();
  CHECK(child >= 0);
  if (child == 0) {
    body();
    exit(0);
  }
  CHECK(waitpid(child, &status, 0) == child && status == 0);
}

int main(void) {
  apart(in_a_shell);
  apart(with_a_crowd);
  apart(in_a_container);
  come_and_go(0);
  come_and_go(ALOFT_PRIVATE_DESCRIPTORS);
  puts("limits: ok");
  return 0;
}
