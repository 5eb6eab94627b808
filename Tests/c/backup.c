// Backups, from C: a node that runs is backed up; a data directory is made of the backup, and one
// of what the node has left, and nodes begin with both; bad input is answered.
#include <ftw.h>
#include <unistd.h>
#include "aloft_node.h"
#include "check.h"

static char root[32] = "/tmp/aloft-backup-c-";
static const char secret[] = "a key for the tests of C programs";

typedef struct told {
  latch done;
  int status;
  aloft_backup backup;
} told;

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *ftw) {
  (void)status, (void)type, (void)ftw;
  return remove(path);
}

static const char *in_root(const char *name) {
  static char paths[4][64];
  static int next;
  char *path = paths[next++ % 4];
  snprintf(path, 64, "%s/%s", root, name);
  return path;
}

static void on_event(aloft_node *node, const aloft_node_event *event, void *context) {
  (void)node;
  if (event->kind == ALOFT_NODE_JOINED) { latch_down(context); }
}

// A node that ends by itself would leave the program waiting.
static void on_stopped(aloft_node *node, int status, void *context) {
  (void)node, (void)context;
  EXPECT(ALOFT_OK, status);
}

static void on_backup(int status, const aloft_backup *backup, void *context) {
  told *t = context;
  CHECK((status == ALOFT_OK) == (backup != NULL));
  t->status = status;
  if (backup != NULL) { t->backup = *backup; }
  latch_down(&t->done);
}

static told back_up(aloft_node *node, const char *name) {
  told t = {LATCH_INIT(1), 0, {0}};
  OK(aloft_node_backup(node, in_root(name), on_backup, &t));
  latch_wait(&t.done);
  return t;
}

// A node that founds a cluster, or goes on with what is in its directory.
static aloft_node *join(aloft_runtime *runtime, const char *name, latch *joined) {
  aloft_node_key key = {secret, sizeof secret};
  aloft_node_options options = {.struct_size = sizeof options, .name = name};
  aloft_node_callbacks callbacks = {.struct_size = sizeof callbacks};
  aloft_node *node;
  callbacks.on_event = on_event;
  callbacks.on_stopped = on_stopped;
  options.data_directory = in_root(name);
  options.keys = &key;
  options.keys_count = 1;
  OK(aloft_node_join(runtime, &options, &callbacks, joined, &node));
  latch_wait(joined);
  return node;
}

static void begins_with(const char *name) {
  latch joined = LATCH_INIT(1);
  aloft_runtime *runtime;
  OK(aloft_runtime_create(NULL, &runtime));
  OK(aloft_node_destroy(join(runtime, name, &joined)));
  OK(aloft_runtime_destroy(runtime));
}

int main(void) {
  memset(root + strlen(root), 'X', 6); // which mkdtemp replaces
  CHECK(mkdtemp(root) != NULL);
  latch joined = LATCH_INIT(1);
  aloft_runtime *runtime;
  OK(aloft_runtime_create(NULL, &runtime));
  aloft_node *node = join(runtime, "a", &joined);

  told whole = back_up(node, "backup");
  EXPECT(ALOFT_OK, whole.status);
  CHECK(whole.backup.cluster != 0 && whole.backup.time_ms != 0);
  EXPECT(ALOFT_ENODE, back_up(node, "no/such/folder").status);
  EXPECT(ALOFT_EINVAL, aloft_node_backup(node, NULL, on_backup, NULL));

  aloft_backup restored = {.struct_size = sizeof restored};
  const char *left[] = {in_root("a")};
  OK(aloft_node_restore(in_root("backup"), in_root("b"), &restored));
  CHECK(restored.cluster == whole.backup.cluster && restored.time_ms == whole.backup.time_ms);
  EXPECT(ALOFT_ENODE, aloft_node_restore(in_root("backup"), in_root("b"), NULL));
  EXPECT(ALOFT_ENODE, aloft_node_recover(left, 1, in_root("c"), NULL)); // it runs
  // A child that lives as long as this program must not keep the directory locked.
  int leash[2];
  CHECK(pipe(leash) == 0);
  if (fork() == 0) { _exit(close(leash[1]) != 0 || read(leash[0], root, 1) != 0); }
  OK(aloft_node_destroy(node));
  OK(aloft_runtime_destroy(runtime));

  left[0] = in_root("a");
  OK(aloft_node_recover(left, 1, in_root("c"), &restored));
  CHECK(restored.cluster == whole.backup.cluster && restored.taken == 0 && restored.faults == 0);
  EXPECT(ALOFT_EINVAL, aloft_node_recover(left, 0, in_root("d"), NULL));
  begins_with("a");
  begins_with("b");
  begins_with("c");
  OK(aloft_node_init_cluster(in_root("e")));
  EXPECT(ALOFT_ENODE, aloft_node_init_cluster(in_root("e")));
  EXPECT(ALOFT_ENODE, aloft_node_init_cluster(in_root("a")));
  EXPECT(ALOFT_EINVAL, aloft_node_init_cluster(NULL));
  begins_with("e");
  CHECK(nftw(root, remove_entry, 16, FTW_DEPTH | FTW_PHYS) == 0);
  puts("backup: ok");
  return 0;
}
