// What a client of the bench says to a server, and what it must hear: fixed bytes, so that a reply
// costs one comparison.
#ifndef PEER_DIALOGUE_H
#define PEER_DIALOGUE_H

#include <stddef.h>
#include <sys/socket.h>

#include "peer.h"

enum { TEXT_MAX = 64 * 1024 };

typedef struct dialogue {
  char opening[512];  // of a WebSocket: answered by a head that isn't compared
  size_t request_length, reply_length;
  unsigned depth;         // replies that `request` asks for
  size_t date, date_end;  // where a reply may differ from the first one
  char request[TEXT_MAX], reply[TEXT_MAX];
} dialogue;

static const char http_request[] =
  "GET /hello HTTP/1.1\r\nhost: localhost\r\nuser-agent: bench\r\naccept: */*\r\n\r\n";

// A call of a tool, whose body has TOOL_BYTES. The official Python server accepts no host without a
// port.
enum { TOOL_BYTES = 400 };
#define TOOL_POST \
  "POST /mcp HTTP/1.1\r\nhost: localhost:80\r\ncontent-type: application/json\r\n" \
  "accept: application/json, text/event-stream\r\n"
static const char tool_post[] = TOOL_POST;
static const char tool_head[] = TOOL_POST "mcp-protocol-version: 2025-11-25\r\n";
static const char tool_call[] =
  "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"tools/call\",\"params\":{\"name\":\"find_orders\","
  "\"arguments\":{\"limit\":20,\"since\":\"2026-01-31\",\"tags\":[\"paid\",\"shipped\"],"
  "\"customer\":\"";
static const char tool_call_end[] = "\"}}}";

static const char websocket_opening[] =
  "GET /echo HTTP/1.1\r\nhost: localhost\r\nupgrade: websocket\r\nconnection: upgrade\r\n"
  "sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";

// How a client of a tool server begins to hear of changed lists: by one request, or in a session.
static const char tool_listen[] =
  "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"subscriptions/listen\",\"params\":{\"notifications\":"
  "{\"toolsListChanged\":true},\"_meta\":{"
  "\"io.modelcontextprotocol/protocolVersion\":\"2026-07-28\","
  "\"io.modelcontextprotocol/clientCapabilities\":{}}}}";
static const char tool_handshake[] =
  "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"initialize\",\"params\":{\"protocolVersion\":"
  "\"2025-11-25\",\"capabilities\":{},\"clientInfo\":{\"name\":\"bench\",\"version\":\"1\"}}}";
static const char tool_greeted[] =
  "{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}";

// A message that comes back as it is.
static inline void dialogue_echo(dialogue *d, size_t bytes) {
  for (size_t at = 0; at < bytes; at++) d->request[at] = (char)('a' + at % 26);
  memcpy(d->reply, d->request, bytes);
  d->request_length = d->reply_length = bytes;
}

// The same as a binary frame (RFC 6455, 5.2): masked from the client, plain from the server.
static inline void dialogue_websocket(dialogue *d, size_t bytes) {
  static const unsigned char mask[4] = {0x12, 0x34, 0x56, 0x78};
  size_t head = bytes > 125 ? 4 : 2;
  strcpy(d->opening, websocket_opening);
  for (int is_reply = 0; is_reply < 2; is_reply++) {
    char *out = is_reply ? d->reply : d->request;
    unsigned char masked = is_reply ? 0 : 0x80;
    out[0] = (char)0x82;
    out[1] = (char)(masked | (bytes > 125 ? 126 : bytes));
    if (bytes > 125) out[2] = (char)(bytes >> 8), out[3] = (char)bytes;
    if (!is_reply) memcpy(out + head, mask, 4);
    char *payload = out + head + (is_reply ? 0 : 4);
    for (size_t at = 0; at < bytes; at++)
      payload[at] = (char)(('a' + at % 26) ^ (is_reply ? 0 : mask[at % 4]));
  }
  d->request_length = head + 4 + bytes;
  d->reply_length = head + bytes;
}

// What a server sends to everybody, as a binary frame: another one for each number.
static inline void dialogue_broadcast(dialogue *d, unsigned number, size_t bytes) {
  dialogue_websocket(d, bytes);
  size_t head = d->reply_length - bytes;
  for (size_t at = 0; at < bytes; at++) d->reply[head + at] = (char)('a' + (number + at) % 26);
}

// The event that says that the list of tools has changed, as a chunk: the first of a session has
// number 1. Without a session it names the request.
static inline void dialogue_change(dialogue *d, bool is_session, unsigned number) {
  char event[512];
  int length = is_session
    ? snprintf(event, sizeof event, "id: 0-%u\nevent: message\ndata: {\"jsonrpc\":\"2.0\","
               "\"method\":\"notifications/tools/list_changed\"}\n\n", number)
    : snprintf(event, sizeof event, "event: message\ndata: {\"jsonrpc\":\"2.0\",\"method\":"
               "\"notifications/tools/list_changed\",\"params\":{\"_meta\":"
               "{\"io.modelcontextprotocol/subscriptionId\":1}}}\n\n");
  d->date = d->date_end = 0;
  d->reply_length = (size_t)snprintf(d->reply, TEXT_MAX, "%x\r\n%s\r\n", length, event);
}

// Reads up to the end of a head. Returns how many bytes came; what follows the head is among them.
static inline size_t dialogue_read_head(int fd, char *into, size_t *head) {
  size_t length = 0;
  for (;;) {
    ssize_t got = recv(fd, into + length, TEXT_MAX - 1 - length, 0);
    if (got <= 0) peer_fail("no head of an answer has come");
    length += (size_t)got;
    into[length] = 0;
    const char *end = strstr(into, "\r\n\r\n");
    if (end != NULL) {
      *head = (size_t)(end - into) + 4;
      return length;
    }
  }
}

static inline void dialogue_http(dialogue *d) {
  strcpy(d->request, http_request);
  d->request_length = sizeof http_request - 1;
}

static inline void dialogue_tool(dialogue *d) {
  int length = snprintf(d->request, TEXT_MAX, "%scontent-length: %d\r\n\r\n%s", tool_head,
                        TOOL_BYTES, tool_call);
  size_t name = TOOL_BYTES + 2 - sizeof tool_call - sizeof tool_call_end;
  memset(d->request + length, 'a', name);
  strcpy(d->request + length + name, tool_call_end);
  d->request_length = strlen(d->request);
}

// The reply of an HTTP server is learned from its first one: each has its own fields.
static inline void dialogue_learn_reply(dialogue *d, int fd) {
  size_t head;
  if (send(fd, d->request, d->request_length, MSG_NOSIGNAL) != (ssize_t)d->request_length)
    peer_fail("the server takes no request");
  size_t length = dialogue_read_head(fd, d->reply, &head);
  const char *field = strcasestr(d->reply, "\r\ncontent-length:");
  const char *date = strcasestr(d->reply, "\r\ndate:");
  if (strncmp(d->reply, "HTTP/1.1 200 ", 13) != 0 || field == NULL || date == NULL)
    peer_fail("the answer is not 200 with a date and a length");
  d->reply_length = head + strtoul(field + 17, NULL, 10);
  d->date = (size_t)(date - d->reply);
  d->date_end = (size_t)(strstr(date + 2, "\r\n") - d->reply);
  if (d->reply_length > TEXT_MAX) peer_fail("the answer is too long");
  while (length < d->reply_length) {
    ssize_t got = recv(fd, d->reply + length, d->reply_length - length, 0);
    if (got <= 0) peer_fail("the answer isn't whole");
    length += (size_t)got;
  }
}

static inline void dialogue_pipeline(dialogue *d, unsigned depth) {
  if (d->request_length * depth > TEXT_MAX) peer_fail("the pipeline is too deep");
  for (unsigned i = 1; i < depth; i++)
    memcpy(d->request + i * d->request_length, d->request, d->request_length);
  d->request_length *= depth;
  d->depth = depth;
}

// Whether these are bytes of one reply from `at` on.
static inline bool dialogue_is_part(const dialogue *d, size_t at, const char *bytes, size_t count) {
  if (at >= d->date_end || at + count <= d->date) return memcmp(d->reply + at, bytes, count) == 0;
  size_t before = at < d->date ? d->date - at : 0;
  size_t after = d->date_end - at;
  return memcmp(d->reply + at, bytes, before) == 0
    && (after >= count || memcmp(d->reply + at + after, bytes + after, count - after) == 0);
}

// Whether these are the replies' bytes from `at` on.
static inline bool dialogue_is_right(const dialogue *d, size_t at, const char *bytes,
                                     size_t count) {
  if (count > d->reply_length * d->depth - at) return false;
  for (at %= d->reply_length; count > 0; at = 0) {
    size_t part = count < d->reply_length - at ? count : d->reply_length - at;
    if (!dialogue_is_part(d, at, bytes, part)) return false;
    bytes += part, count -= part;
  }
  return true;
}

#endif
