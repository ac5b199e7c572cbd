/*
 * Traces file I/O: each write with its bytes, each sync, and their results. Tests build the shim from the same sources,
 * with this file included first (`buildShim({ isRecording: true })`). If a process also has that shim in LD_PRELOAD,
 * the trace includes the runtime's own calls. WALRUS_RECORD specifies the trace file.
 *
 * A trace is a sequence of events in chronological order. Each event has 8 doubles:
 *
 * | doubles | field                                                                                       |
 * | ------- | ------------------------------------------------------------------------------------------- |
 * | 0       | 1: a write starts, 2: a sync starts, 3: a request completes                                 |
 * | 1       | the ring's descriptor, -1 for a system call, or -2 for AIO                                  |
 * | 2       | the request's user data, or the thread id. Unique among a ring's requests in flight         |
 * | 3       | the file's inode, or -1 if the descriptor is invalid                                        |
 * | 4       | the file offset                                                                             |
 * | 5       | the length of a write, whose bytes follow the event; or the result of a completed request   |
 * | 6       | whether the request starts only after the previous one succeeds (IOSQE_IO_LINK)             |
 * | 7       | whether the request uses direct I/O                                                         |
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* Every source file defines these functions. The linker keeps one copy of each. */
#define SHARED __attribute__((weak, visibility("default")))

enum record_event { RECORD_WRITE = 1, RECORD_SYNC, RECORD_END };
enum { RECORD_CALL = -1, RECORD_AIO = -2 };

SHARED void walrus_record(enum record_event what, int ring, uint64_t request, int fd, uint64_t offset, int64_t length,
                          int is_linked, const void *bytes) {
  static int record = -2;
  if (record == -2) {
    const char *path = getenv("WALRUS_RECORD");
    record = path ? (int)syscall(SYS_openat, AT_FDCWD, path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600) : -1;
  }
  if (record < 0) return;
  int error = errno;
  struct stat file;
  int is_file = what != RECORD_END && fstat(fd, &file) == 0;
  int flags = is_file ? fcntl(fd, F_GETFL) : 0;
  double event[8] = {what, ring, (double)request, is_file ? (double)file.st_ino : -1, (double)offset, (double)length,
                     is_linked, (flags & O_DIRECT) != 0};
  struct iovec parts[2] = {{event, sizeof event}, {(void *)bytes, what == RECORD_WRITE ? (size_t)length : 0}};
  /* Use a single call, so that events from different threads don't interleave. */
  if (writev(record, parts, 2) != (ssize_t)(parts[0].iov_len + parts[1].iov_len)) abort();
  errno = error;
}

/* Records the requests that the next io_uring_submit submits. */
static inline struct io_uring *recorded(struct io_uring *ring) {
  struct io_uring_sq *queue = &ring->sq;
  int is_linked = 0;
  for (unsigned at = queue->sqe_head; at != queue->sqe_tail; at++) {
    const struct io_uring_sqe *entry = &queue->sqes[at & *queue->kring_mask];
    if (entry->opcode == IORING_OP_WRITE) {
      walrus_record(RECORD_WRITE, ring->ring_fd, entry->user_data, entry->fd, entry->off, entry->len, is_linked,
                    (const void *)(uintptr_t)entry->addr);
    } else if (entry->opcode == IORING_OP_FSYNC) {
      walrus_record(RECORD_SYNC, ring->ring_fd, entry->user_data, entry->fd, 0, 0, is_linked, NULL);
    }
    is_linked = (entry->flags & IOSQE_IO_LINK) != 0;
  }
  return ring;
}

static inline void recorded_seen(struct io_uring *ring, struct io_uring_cqe *done) {
  walrus_record(RECORD_END, ring->ring_fd, done->user_data, -1, 0, done->res, 0, NULL);
  io_uring_cqe_seen(ring, done);
}

#define io_uring_submit(ring) io_uring_submit(recorded(ring))
#define io_uring_submit_and_wait(ring, count) io_uring_submit_and_wait(recorded(ring), count)
#define io_uring_cqe_seen recorded_seen

/* Records the requests that the kernel accepts, and their results. Only the commit ring uses AIO. */
static inline long recorded_SYS_io_submit(aio_context_t context, size_t count, struct iocb **requests) {
  long submitted = syscall(SYS_io_submit, context, count, requests);
  for (long i = 0; i < submitted; i++) {
    const struct iocb *request = requests[i];
    if (request->aio_lio_opcode != IOCB_CMD_PWRITE && request->aio_lio_opcode != IOCB_CMD_FDSYNC) abort();
    walrus_record(request->aio_lio_opcode == IOCB_CMD_PWRITE ? RECORD_WRITE : RECORD_SYNC, RECORD_AIO,
                  request->aio_data, (int)request->aio_fildes, (uint64_t)request->aio_offset,
                  (int64_t)request->aio_nbytes, 0, (const void *)(uintptr_t)request->aio_buf);
  }
  return submitted;
}

static inline long recorded_SYS_io_getevents(aio_context_t context, long min, long max, struct io_event *events,
                                             void *timeout) {
  long got = syscall(SYS_io_getevents, context, min, max, events, timeout);
  for (long i = 0; i < got; i++) walrus_record(RECORD_END, RECORD_AIO, events[i].data, -1, 0, events[i].res, 0, NULL);
  return got;
}

#define AIO_CALL(name, ...) recorded_##name(__VA_ARGS__)

/* Intercepts the system calls of the shim and of the runtime. */

static inline int64_t recorded_end(int64_t result) {
  walrus_record(RECORD_END, RECORD_CALL, (uint64_t)gettid(), -1, 0, result < 0 ? -errno : result, 0, NULL);
  return result;
}

SHARED ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t offset) {
  walrus_record(RECORD_WRITE, RECORD_CALL, (uint64_t)gettid(), fd, (uint64_t)offset, (int64_t)length, 0, bytes);
  return recorded_end(syscall(SYS_pwrite64, fd, bytes, length, offset));
}

SHARED ssize_t pwrite(int fd, const void *bytes, size_t length, off_t offset) {
  return pwrite64(fd, bytes, length, offset);
}

SHARED int fdatasync(int fd) {
  walrus_record(RECORD_SYNC, RECORD_CALL, (uint64_t)gettid(), fd, 0, 0, 0, NULL);
  return (int)recorded_end(syscall(SYS_fdatasync, fd));
}

SHARED int fsync(int fd) {
  walrus_record(RECORD_SYNC, RECORD_CALL, (uint64_t)gettid(), fd, 0, 0, 0, NULL);
  return (int)recorded_end(syscall(SYS_fsync, fd));
}

/* Simulates a file system without direct I/O if WALRUS_NO_DIRECT is set. */
SHARED int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = (flags & (O_CREAT | __O_TMPFILE)) != 0 ? va_arg(rest, mode_t) : 0;
  va_end(rest);
  if ((flags & O_DIRECT) != 0 && getenv("WALRUS_NO_DIRECT")) {
    errno = EINVAL;
    return -1;
  }
  return (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}
