/*
 * I/O multiplexing for reactor.ts.
 *
 * The reactor is an epoll set. Each turn of the runtime's event loop polls it once (walrus_reactor_wait), and may block
 * briefly in that call. The runtime's own epoll set is nested in it, so any runtime event also ends the wait.
 *
 * When idle, the process sleeps in the runtime's event loop. A helper thread then watches the reactor through a second
 * epoll set (`gate`). It wakes the event loop by writing a byte to a socket pair (the doorbell) that the runtime reads.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))
/* Maximum number of events per wait. epoll rotates its ready list, so the remaining events come first next time. */
#define EVENTS_MAX 256
/* Slot numbers of the runtime's epoll set and its eventfd (RUNTIME and RUNTIME_THREADS in reactor.ts). */
#define RUNTIME UINT32_MAX
#define RUNTIME_THREADS (UINT32_MAX - 1)
/* Limit of EINTRs per wait. io_uring causes one between a write and its sync (durable_writer.c), as do profilers. */
#define INTERRUPTIONS_MAX 4

struct reactor {
  int set;      /* epoll set of all watched descriptors */
  int runtime;  /* the runtime's epoll set, or -1 */
  int threads;  /* the eventfd that the runtime's threads signal on completion, or -1 */
  int bell; /* our end of the socket pair */
  int gate;     /* the helper thread's epoll set: `stop`, and `set` (one-shot, armed for each sleep) */
  int stop;
  pthread_t thread;
};

static int control(int set, int operation, int fd, uint32_t events, uint64_t data) {
  struct epoll_event event = {.events = events, .data.u64 = data};
  return epoll_ctl(set, operation, fd, &event) < 0 ? -errno : 0;
}

static void ring(const struct reactor *own) {
  /* EAGAIN is harmless: a full socket already wakes the runtime. */
  while (send(own->bell, "", 1, MSG_NOSIGNAL | MSG_DONTWAIT) < 0 && errno == EINTR) {}
}

static void *watch_gate(void *argument) {
  struct reactor *own = argument;
  for (;;) {
    struct epoll_event event;
    int count = epoll_wait(own->gate, &event, 1, -1);
    if (count == 1 && event.data.fd == own->stop) return NULL;
    if (count == 1) ring(own);
  }
}

static void close_all(struct reactor *own) {
  int all[] = {own->set, own->bell, own->gate, own->stop};
  for (unsigned i = 0; i < sizeof all / sizeof *all; i++) {
    if (all[i] >= 0) close(all[i]);
  }
  free(own);
}

/* Returns a reactor, and in *result the runtime's end of the doorbell. On failure: NULL and the errno. */
EXPORT struct reactor *walrus_reactor_open(int32_t *result) {
  struct reactor *own = malloc(sizeof *own);
  if (!own) {
    *result = ENOMEM;
    return NULL;
  }
  int bell[2] = {-1, -1};
  *own = (struct reactor){.runtime = -1, .threads = -1, .bell = -1, .stop = -1, .gate = -1};
  own->set = epoll_create1(EPOLL_CLOEXEC);
  int is_open = own->set >= 0 && (own->gate = epoll_create1(EPOLL_CLOEXEC)) >= 0 &&
                (own->stop = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) >= 0 &&
                socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, bell) == 0;
  own->bell = bell[0];
  int error = is_open ? 0 : errno;
  if (error == 0) error = -control(own->gate, EPOLL_CTL_ADD, own->stop, EPOLLIN, (uint64_t)own->stop);
  if (error == 0) error = -control(own->gate, EPOLL_CTL_ADD, own->set, 0, (uint64_t)own->set);
  if (error == 0) {
    sigset_t all, before;
    sigfillset(&all);
    /* Block all signals in the helper thread. The runtime's threads handle them. */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    error = pthread_create(&own->thread, NULL, watch_gate, own);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
  }
  if (error == 0) {
    *result = bell[1];
    return own;
  }
  if (bell[1] >= 0) close(bell[1]);
  close_all(own);
  *result = error;
  return NULL;
}

EXPORT void walrus_reactor_close(struct reactor *own) {
  uint64_t one = 1;
  while (write(own->stop, &one, sizeof one) < 0 && errno == EINTR) {}
  pthread_join(own->thread, NULL);
  close_all(own);
}

/*
 * Also watches the runtime's epoll set, and its eventfd unless `threads` is -1. Returns 0 or a negative errno, like the
 * functions below.
 */
EXPORT int32_t walrus_reactor_watch_runtime(struct reactor *own, int32_t fd, int32_t threads) {
  int result = control(own->set, EPOLL_CTL_ADD, fd, EPOLLIN, RUNTIME);
  if (result == 0) own->runtime = fd;
  if (result == 0 && threads >= 0 && control(own->set, EPOLL_CTL_ADD, threads, EPOLLIN | EPOLLET, RUNTIME_THREADS) == 0) {
    own->threads = threads;
  }
  return result;
}

/* Registers `fd` as edge-triggered under `slot`. If `fd` is already ready, that is reported once. */
EXPORT int32_t walrus_reactor_add(struct reactor *own, int32_t fd, uint32_t slot, uint32_t events) {
  return control(own->set, EPOLL_CTL_ADD, fd, events | EPOLLET, slot);
}

/* Optional before close(2), unless the descriptor was duplicated. */
EXPORT int32_t walrus_reactor_remove(struct reactor *own, int32_t fd) {
  return control(own->set, EPOLL_CTL_DEL, fd, 0, 0);
}

/* Waits up to `milliseconds`. Stores (slot, events) pairs in `ready`, and returns their number. */
EXPORT int32_t walrus_reactor_wait(struct reactor *own, uint32_t *ready, int32_t milliseconds) {
  struct epoll_event events[EVENTS_MAX];
  int count, interruptions = 0;
  do count = epoll_wait(own->set, events, EVENTS_MAX, milliseconds);
  while (count < 0 && errno == EINTR && ++interruptions < INTERRUPTIONS_MAX);
  if (count < 0) return errno == EINTR ? 0 : -errno;
  for (int i = 0; i < count; i++) {
    ready[2 * i] = (uint32_t)events[i].data.u64;
    ready[2 * i + 1] = events[i].events;
  }
  return count;
}

/* Wakes the runtime's event loop. */
EXPORT void walrus_reactor_ring(const struct reactor *own) { ring(own); }

/* Enables or disables the runtime's descriptors. While the reactor sleeps, the runtime polls them itself. */
static void watch_runtime(const struct reactor *own, uint32_t events) {
  if (own->runtime >= 0) control(own->set, EPOLL_CTL_MOD, own->runtime, events, RUNTIME);
  if (own->threads >= 0) control(own->set, EPOLL_CTL_MOD, own->threads, events | EPOLLET, RUNTIME_THREADS);
}

EXPORT void walrus_reactor_sleep(struct reactor *own) {
  watch_runtime(own, 0);
  control(own->gate, EPOLL_CTL_MOD, own->set, EPOLLIN | EPOLLONESHOT, (uint64_t)own->set);
}

EXPORT void walrus_reactor_wake(struct reactor *own) {
  control(own->gate, EPOLL_CTL_MOD, own->set, 0, (uint64_t)own->set);
  watch_runtime(own, EPOLLIN);
}
