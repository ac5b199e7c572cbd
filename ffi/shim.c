/*
 * Commits and reads through io_uring. One call performs an entire commit or an entire batch of reads.
 * Where io_uring is forbidden, a *plain* ring does the same with ordinary system calls and Linux AIO (io_submit(2)).
 *
 * A commit is one nonblocking FFI call from Deno: it writes, waits, syncs, waits, and returns one result. No other
 * nonblocking design that we measured was faster for many writes. Inline commits use durable_writer.c instead.
 *
 * No function in this file retains a pointer after it returns, and none returns while the kernel still uses a buffer.
 * A ring serves one call at a time; its TypeScript owner enforces this.
 *
 * An I/O batch and its result are passed in one array of doubles. Doubles represent integers up to 2^53 exactly, which
 * covers offsets and user-space addresses, and JavaScript can fill them without BigInt:
 *
 * | doubles | field                                                                             |
 * | ------- | --------------------------------------------------------------------------------- |
 * | 0       | result: 0 done, 1 a write failed, 2 a sync failed, 3 a read failed                |
 * | 1       | result: errno                                                                     |
 * | 2       | result: index of the write, read or sync that failed first                        |
 * | 3       | reserved                                                                          |
 * | 4 + 5i  | transfer i: fd, file offset, address, length, fd for direct writes or -1;         |
 * |         | after a read, length is the number of bytes not read, beyond the end of the file  |
 * | then    | syncs: one fd each                                                                |
 *
 * Write strategy (each choice was the fastest on ext4):
 * - Full blocks in aligned memory bypass the page cache, and all such writes run in parallel in the ring. Large writes
 *   are split: three 1 MiB chunks are written and synced in half the time of one 3 MiB write.
 * - A large range that starts or ends inside a block is split. Its partial blocks go through the page cache. The full
 *   blocks between them are written as above, from an aligned copy if necessary.
 * - All other writes go through the page cache with pwrite, because io_uring would hand them to a kernel thread.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <linux/aio_abi.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

/* Increment this for every change that ffi/shim.ts depends on. */
#ifndef WALRUS_SHIM_ABI
#define WALRUS_SHIM_ABI 13
#endif
/*
 * The kernel transfers slightly less than 2 GiB per call (MAX_RW_COUNT), so we stay below that. Tests build with a tiny
 * value, so that every transfer takes many steps.
 */
#ifndef MAX_TRANSFER_BYTES
#define MAX_TRANSFER_BYTES 0x40000000u
#endif
/* Alignment of direct writes (DIRECT_BLOCK_BYTES in world/disk.ts). */
#define BLOCK_BYTES 4096u
/*
 * Minimum size at which splitting an unaligned range and writing its full blocks directly is faster.
 */
#ifndef SPLIT_BYTES_MIN
#define SPLIT_BYTES_MIN (512u << 10)
#endif
/* Size of each aligned bounce buffer (slot) for blocks in unaligned memory. */
#ifndef SLOT_BYTES
#define SLOT_BYTES (1u << 20)
#endif
#define SLOTS 8u
/* Chunk size for direct writes that need no bounce buffer. */
#ifndef DIRECT_CHUNK_BYTES
#define DIRECT_CHUNK_BYTES (1u << 20)
#endif
/* Tests replace this with a failing call, to simulate a file system without fallocate. */
#ifndef RESERVE_BLOCKS
#define RESERVE_BLOCKS fallocate
#endif
/* Maximum number of AIO requests in flight. */
#define AIO_ENTRIES 128u
/* Tests replace this to record the requests. */
#ifndef AIO_CALL
#define AIO_CALL syscall
#endif
/* Backoff before a retry when the kernel has no memory for a request. */
#define AGAIN_PAUSE_US 200
/* Maximum number of consecutive EAGAINs before a request fails. */
#define AGAIN_LIMIT 5000

enum { HEADER_DOUBLES = 4, TRANSFER_DOUBLES = 5 };
enum { FD, OFFSET, ADDRESS, LENGTH, DIRECT_FD };
enum kind { READ, WRITE, SYNC };
static const int FAILED[] = {[READ] = 3, [WRITE] = 1, [SYNC] = 2};

/* One kernel request: a transfer, part of a transfer, or a sync. */
struct chunk {
  uint64_t offset;
  uint8_t *at;
  uint64_t left;
  int fd;
  unsigned index; /* index of the transfer or sync that it belongs to */
  int slot;       /* bounce buffer index, NEEDS_SLOT, or NO_SLOT to use `at` directly */
};
enum { NO_SLOT = -1, NEEDS_SLOT = -2 };

struct ring {
  struct io_uring uring; /* unused in a plain ring */
  int is_plain;
  aio_context_t aio; /* set up on first use; 0 if that failed */
  unsigned entries;
  unsigned *resume; /* chunks to resubmit after a short transfer or EAGAIN; capacity is `entries` */
  struct chunk *chunks;
  size_t capacity;
  uint8_t *slots; /* allocated on first use */
  uint32_t free_slots;
};

/* Aborts on a programming error, or on a failure after which the kernel may still write to our buffers. */
static void die(const char *what, int error) {
  fprintf(stderr, "walrus shim: %s: %s\n", what, strerror(error));
  abort();
}

EXPORT uint32_t walrus_abi(void) { return WALRUS_SHIM_ABI; }

/* Returns a ring for `entries` requests, or NULL with the errno in *error (EPERM: forbidden, ENOSYS: missing). */
EXPORT void *walrus_ring_open(uint32_t entries, uint32_t is_plain, int32_t *error) {
  struct ring *ring = calloc(1, sizeof *ring);
  unsigned *resume = calloc(entries, sizeof *resume);
  int result = !ring || !resume ? -ENOMEM : is_plain ? 0 : io_uring_queue_init(entries, &ring->uring, 0);
  /* Linux 5.1 to 5.5 has rings, but rejects IORING_OP_READ and IORING_OP_WRITE. This feature came with them. */
  if (result == 0 && !is_plain && !(ring->uring.features & IORING_FEAT_RW_CUR_POS)) {
    io_uring_queue_exit(&ring->uring);
    result = -ENOSYS;
  }
  *error = result < 0 ? -result : 0;
  if (result < 0) {
    free(resume);
    free(ring);
    return NULL;
  }
  ring->is_plain = is_plain != 0;
  ring->resume = resume;
  ring->entries = entries; /* the kernel may round up, but `resume` has only this capacity */
  ring->free_slots = (1u << SLOTS) - 1;
  return ring;
}

EXPORT void walrus_ring_close(struct ring *ring) {
  if (!ring->is_plain) io_uring_queue_exit(&ring->uring);
  if (ring->aio != 0) syscall(SYS_io_destroy, ring->aio);
  free(ring->resume);
  free(ring->chunks);
  free(ring->slots);
  free(ring);
}

static int has_failed(const double *job) { return job[0] != 0; }

static void fail(double *job, enum kind kind, int error, unsigned index) {
  if (has_failed(job)) return; /* report the first failure */
  job[0] = FAILED[kind];
  job[1] = error;
  job[2] = index;
}

static void advance(struct chunk *chunk, uint64_t by) {
  chunk->offset += by;
  chunk->at += by;
  chunk->left -= by;
}

static unsigned step_bytes(const struct chunk *chunk) {
  return chunk->left > MAX_TRANSFER_BYTES ? MAX_TRANSFER_BYTES : (unsigned)chunk->left;
}

/* Ensures capacity for `more` chunks after the first `count`. */
static int grow_chunks(struct ring *ring, size_t count, size_t more) {
  if (count + more <= ring->capacity) return 1;
  size_t capacity = (count + more) * 2;
  struct chunk *grown = realloc(ring->chunks, capacity * sizeof *grown);
  if (!grown) return 0;
  ring->chunks = grown;
  ring->capacity = capacity;
  return 1;
}

/* Copies the remainder of a chunk to a bounce buffer. Returns 0 if no slot is free. */
static int maybe_copy(struct ring *ring, struct chunk *chunk) {
  if (chunk->slot == NEEDS_SLOT) {
    if (ring->free_slots == 0) return 0;
    chunk->slot = __builtin_ctz(ring->free_slots);
    ring->free_slots &= ~(1u << chunk->slot);
  }
  memcpy(ring->slots + (size_t)chunk->slot * SLOT_BYTES, chunk->at, chunk->left);
  return 1;
}

static void *memory_of(struct ring *ring, const struct chunk *chunk) {
  return chunk->slot < 0 ? chunk->at : ring->slots + (size_t)chunk->slot * SLOT_BYTES;
}

static void release_slot(struct ring *ring, struct chunk *chunk) {
  if (chunk->slot >= 0) ring->free_slots |= 1u << chunk->slot;
  chunk->slot = NO_SLOT;
}

/* Handles the result of one request. Returns true if the chunk is complete or has failed. */
static int settle(double *job, struct chunk *chunk, enum kind kind, int64_t result, unsigned *again) {
  if ((result == -EINTR || result == -EAGAIN) && kind != SYNC && ++*again <= AGAIN_LIMIT) {
    if (result == -EAGAIN) usleep(AGAIN_PAUSE_US);
    return 0;
  }
  /* Never retry an interrupted fdatasync: it may have marked unwritten pages as clean. */
  if (result < 0) {
    fail(job, kind, (int)-result, chunk->index);
    return 1;
  }
  if (kind == SYNC) return 1;
  if (result == 0) {
    if (kind == WRITE) fail(job, kind, EIO, chunk->index); /* reported success, but wrote nothing */
    return 1;                                              /* for a read: end of file */
  }
  *again = 0;
  advance(chunk, (uint64_t)result);
  return chunk->left == 0;
}

/* Runs one chunk with plain system calls. The ring would add a wakeup, which costs about 9 of 95 microseconds. */
static void run_one(struct ring *ring, double *job, struct chunk *chunk, enum kind kind) {
  unsigned again = 0;
  ssize_t result;
  do {
    if (chunk->slot != NO_SLOT) maybe_copy(ring, chunk); /* this is the only chunk, so a slot is free */
    void *memory = kind == SYNC ? NULL : memory_of(ring, chunk);
    result = kind == SYNC    ? fdatasync(chunk->fd)
             : kind == WRITE ? pwrite(chunk->fd, memory, step_bytes(chunk), (off_t)chunk->offset)
                             : pread(chunk->fd, memory, step_bytes(chunk), (off_t)chunk->offset);
    if (result < 0) result = -errno;
  } while (!settle(job, chunk, kind, result, &again));
  release_slot(ring, chunk);
}

/*
 * Runs up to `count` direct writes or syncs in parallel through Linux AIO, waits for them, and returns how many it ran.
 * It stops before the first chunk that must be copied to aligned memory. It returns 0 if that leaves fewer than two
 * chunks, or if AIO is unavailable.
 */
static size_t run_aio(struct ring *ring, double *job, struct chunk *chunks, size_t count, enum kind kind) {
  struct iocb requests[AIO_ENTRIES], *pointers[AIO_ENTRIES];
  struct io_event events[AIO_ENTRIES];
  size_t queued = 0;
  for (; queued < count && queued < AIO_ENTRIES && chunks[queued].slot == NO_SLOT; queued++) {
    const struct chunk *chunk = &chunks[queued];
    requests[queued] = (struct iocb){
      .aio_data = queued,
      .aio_lio_opcode = kind == SYNC ? IOCB_CMD_FDSYNC : IOCB_CMD_PWRITE,
      .aio_fildes = (uint32_t)chunk->fd,
      .aio_buf = (uintptr_t)chunk->at,
      .aio_nbytes = step_bytes(chunk),
      .aio_offset = (int64_t)chunk->offset,
    };
    pointers[queued] = &requests[queued];
  }
  if (queued < 2 || (ring->aio == 0 && syscall(SYS_io_setup, AIO_ENTRIES, &ring->aio) < 0)) return 0;
  long submitted = AIO_CALL(SYS_io_submit, ring->aio, queued, pointers);
  if (submitted <= 0) return 0;
  /* Wait for all requests even after a failure, because the kernel still uses their buffers. */
  for (long done = 0; done < submitted;) {
    long got = AIO_CALL(SYS_io_getevents, ring->aio, submitted - done, submitted - done, events + done, NULL);
    if (got < 0 && errno != EINTR) die("io_getevents", errno);
    if (got > 0) done += got;
  }
  for (long i = 0; i < submitted; i++) {
    struct chunk *chunk = &chunks[events[i].data];
    unsigned again = 0;
    if (!settle(job, chunk, kind, events[i].res, &again) && !has_failed(job)) run_one(ring, job, chunk, kind);
  }
  return (size_t)submitted;
}

/* Runs the first `count` chunks without io_uring. */
static void run_plain(struct ring *ring, double *job, size_t count, enum kind kind) {
  struct chunk *chunks = ring->chunks;
  /* AIO is synchronous for cached files. Readahead makes the device work on all reads at once. */
  for (size_t i = 0; kind == READ && i < count; i++) {
    if (chunks[i].left == 0) continue;
    posix_fadvise(chunks[i].fd, (off_t)chunks[i].offset, (off_t)chunks[i].left, POSIX_FADV_WILLNEED);
  }
  for (size_t next = 0; next < count && !has_failed(job);) {
    size_t done = kind == READ ? 0 : run_aio(ring, job, chunks + next, count - next, kind);
    if (done > 0) next += done;
    else run_one(ring, job, &chunks[next++], kind);
  }
}

static void prepare(struct ring *ring, const struct chunk *chunk, enum kind kind) {
  struct io_uring_sqe *sqe = io_uring_get_sqe(&ring->uring);
  void *memory = memory_of(ring, chunk);
  if (kind == SYNC) io_uring_prep_fsync(sqe, chunk->fd, IORING_FSYNC_DATASYNC);
  else if (kind == WRITE) io_uring_prep_write(sqe, chunk->fd, memory, step_bytes(chunk), chunk->offset);
  else io_uring_prep_read(sqe, chunk->fd, memory, step_bytes(chunk), chunk->offset);
  io_uring_sqe_set_data64(sqe, (uint64_t)(chunk - ring->chunks));
}

/*
 * Runs the first `count` reads, writes or syncs in `ring->chunks`, with as many in flight as the ring allows. After a
 * failure it starts no new chunks, but waits for those in flight, because the kernel still uses their buffers.
 */
static void run(struct ring *ring, double *job, size_t count, enum kind kind) {
  struct io_uring *uring = &ring->uring;
  if (count == 1) {
    run_one(ring, job, ring->chunks, kind);
    return;
  }
  if (ring->is_plain) {
    run_plain(ring, job, count, kind);
    return;
  }
  size_t next = 0;
  unsigned queued = 0, inflight = 0, resumes = 0, again = 0;

  for (;;) {
    if (!has_failed(job)) {
      while (resumes > 0) { /* queued + inflight + resumes never exceed the ring's size */
        struct chunk *chunk = &ring->chunks[ring->resume[--resumes]];
        if (chunk->slot != NO_SLOT) maybe_copy(ring, chunk); /* it still owns its slot */
        prepare(ring, chunk, kind);
        queued++;
      }
      for (; next < count && queued + inflight < ring->entries; next++) {
        struct chunk *chunk = &ring->chunks[next];
        if (kind != SYNC && chunk->left == 0) continue;
        if (chunk->slot != NO_SLOT) {
          if (!maybe_copy(ring, chunk)) break;
          /* Submit now, so that the device writes this chunk while we copy the next one. */
          prepare(ring, chunk, kind);
          int submitted = io_uring_submit(uring);
          if (submitted > 0) inflight += (unsigned)submitted;
          queued += submitted > 0 ? 1 - (unsigned)submitted : 1;
          continue;
        }
        prepare(ring, chunk, kind);
        queued++;
      }
    }
    if (queued + inflight == 0) return;

    /* Wait for all requests, or for just one if more chunks are waiting for a ring entry. */
    unsigned wait = next < count && !has_failed(job) ? 1 : queued + inflight;
    int submitted = io_uring_submit_and_wait(uring, wait);
    if (submitted >= 0) {
      queued -= (unsigned)submitted;
      inflight += (unsigned)submitted;
    } else if (submitted == -EAGAIN || submitted == -EBUSY || submitted == -ENOMEM) {
      usleep(AGAIN_PAUSE_US); /* no memory for a request, or completions must be reaped first (below) */
      if (inflight == 0 && ++again > AGAIN_LIMIT) die("io_uring is not accepting requests", -submitted);
    } else if (submitted != -EINTR) {
      die("io_uring_enter", -submitted); /* EBADF, EFAULT, EINVAL: a bug in this program */
    }

    struct io_uring_cqe *cqe;
    while (inflight > 0 && io_uring_peek_cqe(uring, &cqe) == 0) {
      struct chunk *chunk = &ring->chunks[io_uring_cqe_get_data64(cqe)];
      int result = cqe->res;
      io_uring_cqe_seen(uring, cqe);
      inflight--;
      if (settle(job, chunk, kind, result, &again)) release_slot(ring, chunk);
      else ring->resume[resumes++] = (unsigned)(chunk - ring->chunks);
    }
    if (has_failed(job)) {
      while (resumes > 0) release_slot(ring, &ring->chunks[ring->resume[--resumes]]);
    }
  }
}

/* Splits a range of full blocks into chunks for direct writes, and appends them. */
static size_t add_direct(struct ring *ring, double *job, size_t count, struct chunk blocks) {
  int is_aligned = (uintptr_t)blocks.at % BLOCK_BYTES == 0;
  uint64_t chunk_bytes = is_aligned ? DIRECT_CHUNK_BYTES : SLOT_BYTES;
  size_t more = (size_t)((blocks.left + chunk_bytes - 1) / chunk_bytes);
  if (!is_aligned && !ring->slots) ring->slots = aligned_alloc(BLOCK_BYTES, (size_t)SLOTS * SLOT_BYTES);
  if (!grow_chunks(ring, count, more) || (!is_aligned && !ring->slots)) {
    fail(job, WRITE, ENOMEM, blocks.index);
    return count;
  }
  for (size_t i = 0; i < more; i++) {
    struct chunk *chunk = &ring->chunks[count++];
    *chunk = blocks;
    chunk->left = blocks.left > chunk_bytes ? chunk_bytes : blocks.left;
    if (!is_aligned) chunk->slot = NEEDS_SLOT;
    advance(&blocks, chunk->left);
  }
  return count;
}

/* Performs the buffered parts of a write immediately, and appends the direct parts as chunks. */
static size_t begin_write(struct ring *ring, double *job, size_t count, struct chunk whole, int direct_fd) {
  uint64_t end = whole.offset + whole.left;
  uint64_t from = (whole.offset + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
  uint64_t to = end / BLOCK_BYTES * BLOCK_BYTES;
  int is_whole = from == whole.offset && to == end && (uintptr_t)whole.at % BLOCK_BYTES == 0;
  if (direct_fd < 0 || (!is_whole && to < from + SPLIT_BYTES_MIN)) from = to = end;
  struct chunk head = whole, blocks = whole, tail = whole;
  head.left = from - whole.offset;
  advance(&blocks, from - whole.offset);
  blocks.left = to - from;
  blocks.fd = direct_fd;
  advance(&tail, to - whole.offset);
  if (head.left > 0) run_one(ring, job, &head, WRITE);
  if (tail.left > 0 && !has_failed(job)) run_one(ring, job, &tail, WRITE);
  if (blocks.left == 0 || has_failed(job)) return count;
  return add_direct(ring, job, count, blocks);
}

static struct chunk chunk_of(const double *item, unsigned index) {
  return (struct chunk){
    .fd = (int)item[FD],
    .offset = (uint64_t)item[OFFSET],
    .at = (uint8_t *)(uintptr_t)item[ADDRESS],
    .left = (uint64_t)item[LENGTH],
    .index = index,
    .slot = NO_SLOT,
  };
}

static void begin(double *job) { job[0] = job[1] = job[2] = 0; }

/* Performs all writes. If none failed, calls fdatasync on each sync descriptor. */
EXPORT void walrus_commit(struct ring *ring, double *job, uint32_t writes, uint32_t syncs) {
  const double *item = job + HEADER_DOUBLES;
  size_t count = 0;
  begin(job);
  for (uint32_t index = 0; index < writes && !has_failed(job); index++, item += TRANSFER_DOUBLES) {
    if (item[LENGTH] == 0) continue;
    count = begin_write(ring, job, count, chunk_of(item, index), (int)item[DIRECT_FD]);
  }
  if (count > 0 && !has_failed(job)) run(ring, job, count, WRITE);
  if (syncs == 0 || has_failed(job)) return;
  if (!grow_chunks(ring, 0, syncs)) {
    fail(job, SYNC, ENOMEM, 0);
    return;
  }
  for (uint32_t index = 0; index < syncs; index++) {
    ring->chunks[index] = (struct chunk){.fd = (int)item[index], .index = index, .slot = NO_SLOT};
  }
  run(ring, job, syncs, SYNC);
}

/* Performs all reads. On return, each length is the number of bytes that were beyond the end of the file. */
EXPORT void walrus_read(struct ring *ring, double *job, uint32_t reads) {
  double *items = job + HEADER_DOUBLES;
  begin(job);
  if (reads == 0) return;
  if (!grow_chunks(ring, 0, reads)) {
    fail(job, READ, ENOMEM, 0);
    return;
  }
  for (uint32_t index = 0; index < reads; index++) {
    ring->chunks[index] = chunk_of(items + (size_t)index * TRANSFER_DOUBLES, index);
  }
  run(ring, job, reads, READ);
  for (uint32_t index = 0; index < reads; index++) {
    items[(size_t)index * TRANSFER_DOUBLES + LENGTH] = (double)ring->chunks[index].left;
  }
}

/*
 * Performs the reads in order until one misses the page cache. Returns the number completed; the others are unchanged.
 * It is called synchronously, because it only copies memory and never waits for a device.
 */
EXPORT uint32_t walrus_read_cached(double *job, uint32_t reads) {
  begin(job);
  for (uint32_t index = 0; index < reads; index++) {
    double *item = job + HEADER_DOUBLES + (size_t)index * TRANSFER_DOUBLES;
    struct iovec into = {(void *)(uintptr_t)item[ADDRESS], (size_t)item[LENGTH]};
    ssize_t result = preadv2((int)item[FD], &into, 1, (off_t)item[OFFSET], RWF_NOWAIT);
    /* A short read means end of file or a partial cache miss. The ring read will determine which. */
    if (result < 0 || (size_t)result < into.iov_len) return index;
    item[LENGTH] = 0;
  }
  return reads;
}

/* Asks for transparent huge pages. A direct write then pins one page, and the device gets one segment. */
EXPORT void walrus_advise_huge(uint8_t *bytes, uint32_t length) { madvise(bytes, length, MADV_HUGEPAGE); }

/* Makes writes that exceed `ulimit -f` fail with EFBIG instead of killing the process. */
EXPORT void walrus_survive_size_limit(void) { signal(SIGXFSZ, SIG_IGN); }

/* Allocates blocks and extends the file. Returns 0 or an errno (EOPNOTSUPP if the file system lacks support). */
EXPORT int32_t walrus_fallocate(int32_t fd, double offset, double length) {
  int result;
  do {
    result = RESERVE_BLOCKS(fd, 0, (off_t)offset, (off_t)length);
  } while (result < 0 && errno == EINTR);
  return result < 0 ? errno : 0;
}
