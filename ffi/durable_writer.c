/*
 * Runs one small write and its sync at a time, without using a runtime thread (see durable_writer.ts).
 *
 * The main thread submits both requests with one system call, on a dedicated io_uring. A block-aligned write bypasses
 * the page cache and goes straight to the device. The fdatasync is linked to the write: it starts when the write
 * completes, and is cancelled if the write fails. The sync runs on an io_uring worker thread, as do buffered writes.
 *
 * Submission never blocks on a slow disk, because the kernel also hands blocking work to a worker thread.
 *
 * These alternatives were measured in C and were no faster: a dedicated thread; IOSQE_ASYNC for every request; and a
 * single write with RWF_DSYNC. Unless the device supports FUA writes, the kernel runs the RWF_DSYNC sync on the main
 * thread's CPU, which takes milliseconds on a busy host.
 */
#include <errno.h>
#include <liburing.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXPORT __attribute__((visibility("default")))
/* Alignment of direct writes (DIRECT_BLOCK_BYTES in world/disk.ts). */
#define BLOCK_BYTES 4096u
/*
 * Result codes: 0 on success, -errno for a failed write, -errno - SYNC_FAILED for a failed sync, RUNNING or REFUSED.
 * Keep them in sync with durable_writer.ts.
 */
#define SYNC_FAILED 100000
#define RUNNING INT32_MIN
#define REFUSED (INT32_MIN + 1)
/* Since Linux 5.17, each write yields exactly one completion: the sync's, or the write's if the write failed. */
#define NEEDED_FEATURES (IORING_FEAT_CQE_SKIP | IORING_FEAT_EXT_ARG)

enum request { WRITE, SYNC, REQUESTS };

struct durable_writer {
  struct io_uring uring;
};

static void die(const char *what, int error) {
  fprintf(stderr, "walrus shim: %s: %s\n", what, strerror(error));
  abort(); /* the kernel may still be reading the buffer */
}

/* Returns a writer, and in *result an fd that is readable when a write completes. On failure: NULL and the errno. */
EXPORT struct durable_writer *walrus_writer_open(int32_t *result) {
  struct durable_writer *own = calloc(1, sizeof *own);
  int error = own ? io_uring_queue_init(REQUESTS, &own->uring, 0) : -ENOMEM;
  if (error == 0 && (own->uring.features & NEEDED_FEATURES) != NEEDED_FEATURES) {
    io_uring_queue_exit(&own->uring);
    error = -ENOSYS;
  }
  if (error == 0) {
    *result = own->uring.ring_fd;
    return own;
  }
  free(own);
  *result = -error;
  return NULL;
}

/* No write may be in flight. */
EXPORT void walrus_writer_close(struct durable_writer *own) {
  io_uring_queue_exit(&own->uring);
  free(own);
}

/* Withdraws requests that the kernel did not accept. Otherwise the next call would submit them with a stale address. */
static void take_back(struct io_uring *uring) {
  struct io_uring_sq *queue = &uring->sq;
  queue->sqe_head = queue->sqe_tail = *queue->khead;
  *queue->ktail = *queue->khead;
}

static int32_t result_of(struct durable_writer *own, struct io_uring_cqe *done) {
  int32_t result = done->res;
  int is_sync = io_uring_cqe_get_data64(done) == SYNC;
  io_uring_cqe_seen(&own->uring, done);
  if (is_sync) return result < 0 ? result - SYNC_FAILED : 0;
  return result < 0 ? result : -EAGAIN; /* short write */
}

/* Returns the result of the write, or RUNNING. */
EXPORT int32_t walrus_writer_result(struct durable_writer *own) {
  struct io_uring_cqe *done;
  return io_uring_peek_cqe(&own->uring, &done) == 0 ? result_of(own, done) : RUNNING;
}

/*
 * Starts writing `length` bytes from `bytes + start`, followed by a sync of `fd`. Block-aligned writes use `direct_fd`
 * unless it is -1. Waits up to `microseconds` for the result. Returns RUNNING on timeout; the caller must then keep the
 * buffer alive until the write completes. Returns REFUSED if the write was not started.
 */
EXPORT int32_t walrus_writer_start(struct durable_writer *own, int32_t direct_fd, int32_t fd, double offset,
                                   const uint8_t *bytes, uint32_t start, uint32_t length, uint32_t microseconds) {
  struct io_uring *uring = &own->uring;
  uint64_t all = (uint64_t)offset | (uintptr_t)(bytes + start) | length;
  if (length == 0) return REFUSED;
  int is_direct = direct_fd >= 0 && all % BLOCK_BYTES == 0;
  struct io_uring_sqe *write = io_uring_get_sqe(uring), *sync = io_uring_get_sqe(uring);
  if (!write || !sync) die("another write is in flight", EBUSY);
  io_uring_prep_write(write, is_direct ? direct_fd : fd, bytes + start, length, (uint64_t)offset);
  io_uring_sqe_set_flags(write, IOSQE_IO_LINK | IOSQE_CQE_SKIP_SUCCESS | (is_direct ? 0 : IOSQE_ASYNC));
  io_uring_sqe_set_data64(write, WRITE);
  io_uring_prep_fsync(sync, fd, IORING_FSYNC_DATASYNC);
  io_uring_sqe_set_data64(sync, SYNC);
  int submitted;
  do submitted = io_uring_submit(uring);
  while (submitted == -EINTR);
  if (submitted <= 0) {
    take_back(uring);
    return REFUSED;
  }
  if (submitted < REQUESTS) die("io_uring accepted a write without its sync", ENOMEM);
  if (microseconds > 0) {
    struct __kernel_timespec limit = {.tv_nsec = (long long)microseconds * 1000};
    struct io_uring_cqe *done;
    if (io_uring_wait_cqe_timeout(uring, &done, &limit) == 0) return result_of(own, done);
  }
  return walrus_writer_result(own);
}

/* Blocks until the in-flight write completes, and returns its result. Do not call it on the main thread. */
EXPORT int32_t walrus_writer_wait(struct durable_writer *own) {
  struct io_uring_cqe *done;
  int error;
  do error = io_uring_wait_cqe(&own->uring, &done);
  while (error == -EINTR || error == -EAGAIN);
  if (error < 0) die("io_uring_enter", -error);
  return result_of(own, done);
}
