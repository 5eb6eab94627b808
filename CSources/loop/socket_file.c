// The file of a Unix-domain socket. What a dead process has left is taken over; what lives, and
// what is no socket, is never touched; and at the end only one's own goes.
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/un.h>
#include <unistd.h>
#include "internal.h"

// Of two that find a dead socket one takes it over, and the other one has to find that alive: so
// whoever binds has the folder to itself. It takes no time; who holds the lock for longer has it
// for something else. Returns a descriptor, or -1 without a lock.
static int lock_folder(const char *path) {
  char folder[sizeof ((struct sockaddr_un *)0)->sun_path + 1];
  const char *slash = strrchr(path, '/');
  size_t bytes = slash == NULL ? 0 : (size_t)(slash - path) + 1;
  memcpy(folder, path, bytes);
  folder[bytes] = '\0';
  int fd = open(bytes == 0 ? "." : folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  aloft__own(fd); // a child's copy would hold the lock
  for (int tries = 0; fd >= 0 && tries < 100; tries++) {
    if (flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) break;
    usleep(1000);
  }
  return fd;
}

static int refuses(const struct sockaddr_un *address, socklen_t length) {
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return 0;
  int status = connect(fd, (const struct sockaddr *)address, length) == 0 ? 0 : errno;
  close(fd);
  return status == ECONNREFUSED;
}

static int is_dead(const struct sockaddr_un *address, socklen_t length) {
  struct stat file;
  if (lstat(address->sun_path, &file) != 0 || !S_ISSOCK(file.st_mode)) return 0;
  if (!refuses(address, length)) return 0;
  // One that has been bound a moment ago, and is about to listen, refuses, too.
  usleep(10000);
  return refuses(address, length);
}

static int bind_at(int fd, const struct sockaddr_un *address, socklen_t length) {
  return bind(fd, (const struct sockaddr *)address, length) == 0 ? 0 : -errno;
}

int aloft__listen_at_path(const struct sockaddr_un *address, socklen_t length, int backlog) {
  int fd = aloft__socket(AF_UNIX);
  if (fd < 0) return -errno;
  int folder = lock_folder(address->sun_path);
  int status = bind_at(fd, address, length);
  if (status == -EADDRINUSE && is_dead(address, length) && unlink(address->sun_path) == 0) {
    status = bind_at(fd, address, length);
  }
  if (status == 0 && listen(fd, backlog) != 0) {
    status = -errno;
    unlink(address->sun_path);
  }
  aloft__close(folder);
  if (status == 0) return fd;
  aloft__close(fd);
  return status;
}

// The path that a socket is bound to; 0 for one without.
static int path_of(int descriptor, struct sockaddr_un *bound) {
  socklen_t length = sizeof *bound;
  memset(bound, 0, sizeof *bound);
  if (getsockname(descriptor, (struct sockaddr *)bound, &length) != 0) return 0;
  return bound->sun_family == AF_UNIX && bound->sun_path[0] != '\0';
}

void aloft__note_file(listener *l) {
  struct sockaddr_un bound;
  struct stat file;
  if (!path_of(l->descriptor, &bound) || lstat(bound.sun_path, &file) != 0) return;
  l->device = file.st_dev;
  l->inode = file.st_ino;
  // The program may go to another folder meanwhile, as daemons do.
  int is_relative = bound.sun_path[0] != '/';
  int folder = is_relative ? open(".", O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
  l->folder = folder < 0 ? AT_FDCWD : folder;
}

// While the socket is open its file's number is no other's.
void aloft__remove_file(const listener *l) {
  struct sockaddr_un bound;
  struct stat file;
  if (l->inode == 0) return;
  if (path_of(l->descriptor, &bound) &&
      fstatat(l->folder, bound.sun_path, &file, AT_SYMLINK_NOFOLLOW) == 0 &&
      file.st_dev == l->device && file.st_ino == l->inode) {
    unlinkat(l->folder, bound.sun_path, 0);
  }
  if (l->folder >= 0) close(l->folder);
}
