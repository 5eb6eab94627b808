// What was sent, received and promised, and the first rule that was broken.
#include <fcntl.h>
#include <stdarg.h>
#include <sys/mman.h>

#include "random.h"

ledger *book;
static _Atomic(promise *) newest;

void ledger_open(void) {
  int file = open("ledger", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  book = MAP_FAILED;
  if (file >= 0 && ftruncate(file, sizeof *book) == 0) {
    book = mmap(NULL, sizeof *book, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  }
  if (book == MAP_FAILED) {
    perror("random: the ledger");
    exit(2);
  }
  close(file);
}

void broken(rule which, const char *format, ...) {
  if (atomic_exchange(&book->is_broken, true)) {
    sleep(70); // The first finder is still writing, or showing stacks.
    _exit(1);
  }
  va_list list;
  va_start(list, format);
  book->broken_rule = which;
  vsnprintf(book->finding, sizeof book->finding, format, list);
  va_end(list);
  if (which == ENDS) show_stacks(getpid());
  _exit(1);
}

int must(int code, const char *call) {
  REQUIRE(SET_UP, code >= 0, "%.60s: %s (%s)", call, aloft_err_name(code),
          aloft_last_error_message());
  return code;
}

bool nap(waiter *w) {
  unsigned long progress = book->progress;
  if (progress != w->progress) *w = (waiter){progress, 0};
  if (book->is_broken) broken(SET_UP, "another process has a finding");
  // Naps are counted, not timed: a busy machine makes the wait longer.
  usleep(1000);
  return ++w->naps < book->patience_s * 1000ul;
}

lane *lane_new(void) {
  unsigned index = book->lanes_count++;
  REQUIRE(SET_UP, index < COUNT(book->lanes), "the ledger has too few lanes");
  return &book->lanes[index];
}

uint32_t owner_new(void) { return ++book->owners_count; }

void note_write(void *bytes, note head) {
  memcpy(bytes, &head, sizeof head);
  memset((char *)bytes + sizeof head, (uint8_t)head.number, head.length - sizeof head);
}

note note_read(const void *bytes, size_t length) {
  note head;
  REQUIRE(DELIVERY, length >= sizeof head, "a message has only %zu bytes", length);
  memcpy(&head, bytes, sizeof head);
  const uint8_t *filling = (const uint8_t *)bytes + sizeof head;
  size_t rest = length - sizeof head;
  bool is_filled =
    rest == 0 || (*filling == (uint8_t)head.number && memcmp(filling, filling + 1, rest - 1) == 0);
  REQUIRE(DELIVERY, head.length == length && head.lane < COUNT(book->lanes) && is_filled,
          "a message of %zu bytes is damaged", length);
  book->progress++;
  book->delivered++;
  return head;
}

note receive(uint32_t owner, const void *bytes, size_t length) {
  note head = note_read(bytes, length);
  lane *l = &book->lanes[head.lane];
  REQUIRE(OWNER, head.addressee == owner, "a message for mailbox %u has reached mailbox %u",
          head.addressee, owner);
  REQUIRE(ORDER, head.number >= l->next, "a mailbox got message %u of a sender after its %u",
          head.number, l->next - 1);
  l->handled++;
  l->next = head.number + 1;
  return head;
}

promise *promise_new(const char *what, void *subject) {
  promise *p = zeroed(sizeof *p);
  p->what = what;
  p->subject = subject;
  p->older = atomic_exchange(&newest, p);
  return p;
}

void *promise_keep(promise *p) {
  REQUIRE(ENDS, p->calls++ == 0, "%s was called twice, or although its call had failed", p->what);
  book->progress++;
  return p->subject;
}

void promise_task(int status UNUSED, void *context) { promise_keep(context); }

void promises_judge(void) {
  for (promise *p = newest; p != NULL; p = p->older) {
    INSIST(ENDS, p->calls == 1, "%s was never called", p->what);
  }
}
