// A service of workers, processes, a pool and clients, which is shut down in the midst of its work.
#include "transcript.h"

static void send_backlog(const char *part, void (*send)(int, order)) {
  for (int i = 0; i < drawn_count(part); i++) {
    for (int n = 0; n < drawn(part, i, "backlog"); n++) send(i, (order){NO_CLIENT, n});
  }
}

void run_service(void) {
  int workers = drawn_count("worker"), processes = drawn_count("process");
  int clients = drawn_count("client");
  aloft_pool *pool = drawn_count("pool") > 0 ? slots_start() : NULL;
  aloft_supervisor *supervisor;
  MUST(aloft_supervisor_create(runtime, 0, NULL, NULL, NULL, &supervisor));
  for (int i = 0; i < workers; i++) worker_start(supervisor, i);
  for (int i = 0; i < processes; i++) process_start(supervisor, i);
  for (int i = 0; i < clients; i++) client_connect(i, pool);

  send_backlog("process", process_send);
  sleep_ms(drawn("runtime", 0, "quiet_ms"));
  send_backlog("worker", worker_send);
  for (int i = 0; i < clients; i++) client_order(i);
  sleep_ms(100); // for the work that takes no time

  NEW(aloft_shutdown_report, report);
  double began = now_s();
  MUST(aloft_runtime_shutdown(runtime, drawn("runtime", 0, "limit_ms"), NULL, NULL));
  for (int i = 0; i < clients; i++) client_go_on(i);
  MUST(aloft_runtime_wait_for(runtime, ALOFT_NEVER, &report));
  note_cost(now_s() - began, "seconds for the shutdown");

  for (int i = 0; i < clients; i++) client_note(i);
  for (int i = 0; i < workers; i++) worker_note(i);
  for (int i = 0; i < processes; i++) process_note(i);
  if (pool != NULL) slots_note();
  note_report(report);
}
