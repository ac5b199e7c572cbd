/*
 * One short write and its sync at a time, without a thread of the runtime (durable_writer.ts).
 *
 * The main thread gives both to the kernel with one call, through a ring of its own. A write of whole blocks bypasses the
 * page cache, so it goes to the device at once. The fdatasync is linked behind it: it starts when all is written, and not
 * at all after a failure. It runs on a thread of io_uring. So does any other write, which goes through the cache.
 *
 * This never blocks on a slow disk: what the kernel can't do without waiting, it gives to such a thread, too.
 *
 * Slower or not better, measured in C: a thread of our own; everything on threads of io_uring (IOSQE_ASYNC); and one
 * write with RWF_DSYNC. Without hardware that writes durably at once, the kernel syncs the latter on the processor that
 * the main thread uses. On a busy machine that takes milliseconds.
 */
#include <errno.h>
#include <liburing.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EXPORT __attribute__((visibility("default")))
/* Direct writes consist of whole blocks (DIRECT_BLOCK_BYTES in world/disk.ts). */
#define BLOCK_BYTES 4096u
/*
 * A result is 0, or the negative errno of the write, or that of the sync minus SYNC_FAILED, or one of the others. The same
 * values are in durable_writer.ts.
 */
#define SYNC_FAILED 100000
#define RUNNING INT32_MIN
#define REFUSED (INT32_MIN + 1)
/* From Linux 5.17 on each write gives one completion: that of its sync, or its own if it has failed. */
#define NEEDED_FEATURES (IORING_FEAT_CQE_SKIP | IORING_FEAT_EXT_ARG)

enum request { WRITE, SYNC, REQUESTS };

struct durable_writer {
  struct io_uring uring;
};

static void die(const char *what, int error) {
  fprintf(stderr, "walrus shim: %s: %s\n", what, strerror(error));
  abort(); /* the kernel may still read the bytes */
}

/* Returns a writer, or NULL with the errno in *result. Else *result is a descriptor that is readable after a write. */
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

/* Call it only when no write is running. */
EXPORT void walrus_writer_close(struct durable_writer *own) {
  io_uring_queue_exit(&own->uring);
  free(own);
}

/* Takes back requests that the kernel did not take. Otherwise the next call would submit them, with an old address. */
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
  return result < 0 ? result : -EAGAIN; /* it has written only a part */
}

/* Returns the result of the write, or RUNNING. */
EXPORT int32_t walrus_writer_result(struct durable_writer *own) {
  struct io_uring_cqe *done;
  return io_uring_peek_cqe(&own->uring, &done) == 0 ? result_of(own, done) : RUNNING;
}

/*
 * Starts to write `length` bytes from `bytes + start`, and to sync `fd`. Whole blocks go through `direct_fd`, unless that
 * is -1. Waits for so many microseconds. Returns the result if there is one by then, else RUNNING: keep the bytes until
 * there is. REFUSED: it has not begun.
 */
EXPORT int32_t walrus_writer_start(struct durable_writer *own, int32_t direct_fd, int32_t fd, double offset,
                                   const uint8_t *bytes, uint32_t start, uint32_t length, uint32_t microseconds) {
  struct io_uring *uring = &own->uring;
  uint64_t all = (uint64_t)offset | (uintptr_t)(bytes + start) | length;
  if (length == 0) return REFUSED;
  int is_direct = direct_fd >= 0 && all % BLOCK_BYTES == 0;
  struct io_uring_sqe *write = io_uring_get_sqe(uring), *sync = io_uring_get_sqe(uring);
  if (!write || !sync) die("a write is started during another", EBUSY);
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
  if (submitted < REQUESTS) die("io_uring has taken a write without its sync", ENOMEM);
  if (microseconds > 0) {
    struct __kernel_timespec limit = {.tv_nsec = (long long)microseconds * 1000};
    struct io_uring_cqe *done;
    if (io_uring_wait_cqe_timeout(uring, &done, &limit) == 0) return result_of(own, done);
  }
  return walrus_writer_result(own);
}

/* Returns the result of the running write. Call it from a thread that may block. */
EXPORT int32_t walrus_writer_wait(struct durable_writer *own) {
  struct io_uring_cqe *done;
  int error;
  do error = io_uring_wait_cqe(&own->uring, &done);
  while (error == -EINTR || error == -EAGAIN);
  if (error < 0) die("io_uring_enter", -error);
  return result_of(own, done);
}
