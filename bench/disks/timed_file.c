/*
 * `timed_file FILE BYTES LATENCY_US FLUSH_US IOPS BYTES_PER_SECOND`
 *
 * Mounts a file with the timing of a disk over FILE, through FUSE (fuse(4)). Its content is in
 * memory. The command returns when the file is ready, and a daemon serves it until it is unmounted.
 * Each thread serves one request at a time, so their number is the queue depth.
 */
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define QUEUE_DEPTH 32
#define REQUEST_BYTES_MAX (256 << 10)
#define BUFFER_BYTES (REQUEST_BYTES_MAX + 4096)
/* An idle disk saves up its rates for this long. */
#define BURST_NS 20000000
/* FOPEN_PARALLEL_DIRECT_WRITES, which headers before Linux 6.2 lack. */
#define PARALLEL_WRITES (1 << 6)

/* A token bucket, stored as the time at which all admitted units are paid for. */
struct limit {
  double ns_per_unit;
  int64_t paid_ns;
};

union response {
  struct fuse_init_out init;
  struct fuse_attr_out attr;
  struct fuse_open_out open;
  struct fuse_statfs_out statfs;
  struct fuse_write_out write;
};

static int channel, content;
static int64_t size_bytes, latency_ns, flush_ns;
static struct limit requests, bandwidth;
static pthread_mutex_t limits_lock = PTHREAD_MUTEX_INITIALIZER;

static int64_t later(int64_t a, int64_t b) { return a > b ? a : b; }

static int64_t admit(struct limit *limit, int64_t now_ns, uint32_t units) {
  limit->paid_ns = later(limit->paid_ns, now_ns - BURST_NS) + (int64_t)(units * limit->ns_per_unit);
  return later(limit->paid_ns, now_ns);
}

static void wait_for_disk(uint32_t bytes, int64_t service_ns) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  int64_t now_ns = time.tv_sec * 1000000000LL + time.tv_nsec;
  pthread_mutex_lock(&limits_lock);
  int64_t start_ns = later(admit(&requests, now_ns, bytes > 0), admit(&bandwidth, now_ns, bytes));
  pthread_mutex_unlock(&limits_lock);
  int64_t end_ns = start_ns + service_ns;
  time = (struct timespec){end_ns / 1000000000, end_ns % 1000000000};
  clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL);
}

/* Returns the size of the response, or a negative errno. */
static ssize_t handle(uint32_t opcode, const void *body, union response *out) {
  const struct fuse_read_in *reading = body;
  const struct fuse_write_in *writing = body;
  switch (opcode) {
  case FUSE_INIT:
    out->init = (struct fuse_init_out){
      .major = FUSE_KERNEL_VERSION,
      .minor = FUSE_KERNEL_MINOR_VERSION,
      .flags = FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES,
      .max_background = QUEUE_DEPTH,
      .max_write = REQUEST_BYTES_MAX,
      .max_pages = REQUEST_BYTES_MAX / 4096,
    };
    return sizeof out->init;
  case FUSE_GETATTR:
    out->attr = (struct fuse_attr_out){
      .attr_valid = INT32_MAX,
      .attr = {.ino = FUSE_ROOT_ID, .mode = S_IFREG | 0600, .nlink = 1, .size = size_bytes},
    };
    return sizeof out->attr;
  case FUSE_OPEN:
    out->open = (struct fuse_open_out){.open_flags = FOPEN_DIRECT_IO | PARALLEL_WRITES};
    return sizeof out->open;
  case FUSE_STATFS:
    out->statfs = (struct fuse_statfs_out){.st.bsize = 4096};
    return sizeof out->statfs;
  case FUSE_READ:
    wait_for_disk(reading->size, latency_ns);
    return pread(content, out, reading->size, reading->offset);
  case FUSE_WRITE:
    if (pwrite(content, writing + 1, writing->size, writing->offset) != writing->size) return -EIO;
    wait_for_disk(writing->size, latency_ns);
    out->write = (struct fuse_write_out){.size = writing->size};
    return sizeof out->write;
  case FUSE_FSYNC:
    wait_for_disk(0, flush_ns);
    return 0;
  default:
    return -ENOSYS;
  }
}

static void *serve(void *unused) {
  struct fuse_in_header *in = malloc(BUFFER_BYTES);
  struct fuse_out_header *out = malloc(BUFFER_BYTES);
  if (!in || !out) exit(1);
  while (read(channel, in, BUFFER_BYTES) > 0) {
    ssize_t result = handle(in->opcode, in + 1, (void *)(out + 1));
    out->unique = in->unique;
    out->error = result < 0 ? result : 0;
    out->len = sizeof *out + (result < 0 ? 0 : result);
    /* ENOENT: the request was interrupted, or expects no response. */
    if (write(channel, out, out->len) < 0 && errno != ENOENT) exit(1);
  }
  return unused;
}

int main(int argc, char **argv) {
  if (argc != 7) errx(2, "expected FILE BYTES LATENCY_US FLUSH_US IOPS BYTES_PER_SECOND");
  size_bytes = atoll(argv[2]);
  latency_ns = 1000 * atoll(argv[3]);
  flush_ns = 1000 * atoll(argv[4]);
  requests.ns_per_unit = 1e9 / atof(argv[5]);
  bandwidth.ns_per_unit = 1e9 / atof(argv[6]);
  content = memfd_create("disk", 0);
  if (content < 0 || ftruncate(content, size_bytes) < 0) err(1, "memfd");
  channel = open("/dev/fuse", O_RDWR);
  if (channel < 0) err(1, "/dev/fuse");
  char options[128];
  snprintf(options, sizeof options, "fd=%d,rootmode=%o,user_id=0,group_id=0,max_read=%d", channel,
           S_IFREG, REQUEST_BYTES_MAX);
  if (mount("timed_file", argv[1], "fuse", 0, options) < 0) err(1, "mount");
  if (daemon(0, 0) < 0) err(1, "daemon");
  /* A disk does not wait for a CPU. If this is not permitted, the timing is less exact. */
  sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1});
  prctl(PR_SET_TIMERSLACK, 1);
  pthread_t thread;
  for (int i = 1; i < QUEUE_DEPTH; i++) pthread_create(&thread, NULL, serve, NULL);
  serve(NULL);
}
