// What Swift can't express of libcurl's ABI. The gateway loads the library when it needs it, so a
// build needs neither the library nor its headers.
#include <sys/epoll.h>

// CURLMsg.
typedef struct {
  int kind;
  void *easy;
  union {
    void *unused;
    int result;
  };
} aloft__curl_message;

// struct curl_slist.
typedef struct aloft__curl_list {
  const char *text;
  struct aloft__curl_list *next;
} aloft__curl_list;

// The functions that set options are variadic, and so is curl_easy_getinfo.
typedef int (*aloft__curl_setopt)(void *handle, int option, ...);

static inline int aloft__curl_set_number(void *setopt, void *handle, int option, long value) {
  return ((aloft__curl_setopt)setopt)(handle, option, value);
}

static inline int aloft__curl_set_pointer(void *setopt, void *handle, int option,
                                          const void *value) {
  return ((aloft__curl_setopt)setopt)(handle, option, value);
}
