// slow-switch MILLISECONDS PORT...: an Ethernet switch between these interfaces that holds each
// frame for so long, because not every kernel has netem. The machine behind the first port has the
// address 02:00:00:00:00:01, and so on. It says `ready`, and ends with its standard input.
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/virtio_net.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>

// A frame follows a header that tells of segments and checksums, which the kernel has put off.
enum { PORTS_MAX = 16, HELD_MAX = 1 << 16, HEADER = sizeof(struct virtio_net_hdr) };

static struct frame {
  uint64_t due_ms;
  int from;
  size_t length;
  unsigned char *bytes;
} held[HELD_MAX];
static size_t taken, sent;
// The ports, and then standard input.
static struct pollfd watched[PORTS_MAX + 1];
static int ports;

static uint64_t now_ms(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_nsec / 1000000;
}

static int open_port(const char *name) {
  struct sockaddr_ll address = {
    .sll_family = AF_PACKET,
    .sll_protocol = htons(ETH_P_ALL),
    .sll_ifindex = (int)if_nametoindex(name)};
  int port = socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK, 0), on = 1, room = 8 << 20;
  if (
    port < 0 || address.sll_ifindex == 0
    || setsockopt(port, SOL_SOCKET, SO_RCVBUFFORCE, &room, sizeof room) != 0
    || setsockopt(port, SOL_PACKET, PACKET_VNET_HDR, &on, sizeof on) != 0
    || setsockopt(port, SOL_PACKET, PACKET_IGNORE_OUTGOING, &on, sizeof on) != 0
    || bind(port, (struct sockaddr *)&address, sizeof address) != 0) {
    perror(name);
    exit(1);
  }
  return port;
}

static void take(int port, uint64_t delay_ms) {
  static unsigned char bytes[1 << 17];
  ssize_t length;
  while ((length = recv(watched[port].fd, bytes, sizeof bytes, 0)) >= HEADER + ETH_HLEN) {
    // Like any switch, it drops what it has no room for.
    unsigned char *copy = taken - sent < HELD_MAX ? malloc((size_t)length) : NULL;
    if (copy == NULL) continue;
    memcpy(copy, bytes, (size_t)length);
    held[taken++ % HELD_MAX] = (struct frame){now_ms() + delay_ms, port, (size_t)length, copy};
  }
}

static void pass_on(struct frame frame) {
  const unsigned char *to = frame.bytes + HEADER;
  int is_for_all = to[0] & 1;
  for (int port = 0; port < ports; port++) {
    if (port != frame.from && (is_for_all || to[ETH_ALEN - 1] == port + 1))
      send(watched[port].fd, frame.bytes, frame.length, 0);
  }
  free(frame.bytes);
}

int main(int count, char **words) {
  ports = count - 2;
  if (ports < 2 || ports > PORTS_MAX) {
    fprintf(stderr, "usage: slow-switch MILLISECONDS PORT PORT...\n");
    return 64;
  }
  uint64_t delay_ms = strtoull(words[1], NULL, 10);
  for (int port = 0; port < ports; port++)
    watched[port] = (struct pollfd){.fd = open_port(words[2 + port]), .events = POLLIN};
  watched[ports] = (struct pollfd){.fd = 0, .events = POLLIN};
  puts("ready");
  fflush(stdout);
  while (watched[ports].revents == 0) {
    uint64_t now = now_ms();
    while (sent < taken && held[sent % HELD_MAX].due_ms <= now) pass_on(held[sent++ % HELD_MAX]);
    int wait_ms = sent < taken ? (int)(held[sent % HELD_MAX].due_ms - now) : -1;
    poll(watched, (nfds_t)ports + 1, wait_ms);
    for (int port = 0; port < ports; port++) {
      if (watched[port].revents != 0) take(port, delay_ms);
    }
  }
  return 0;
}
