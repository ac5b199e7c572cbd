/*
 * An LD_PRELOAD library that adds an offset to a program's clocks. The file $WALRUS_CLOCK_AHEAD contains the offset in
 * nanoseconds (8 bytes). See pausable_programs.ts.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000

static int (*real_gettime)(clockid_t, struct timespec *);
static const volatile int64_t *ahead_ns;

__attribute__((constructor)) static void prepare(void) {
  int fd = open(getenv("WALRUS_CLOCK_AHEAD"), O_RDONLY);
  ahead_ns = mmap(NULL, sizeof *ahead_ns, PROT_READ, MAP_SHARED, fd, 0);
  if (ahead_ns == MAP_FAILED) abort();
  close(fd);
  real_gettime = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  if (real_gettime == NULL) prepare();
  if (clock != CLOCK_MONOTONIC && clock != CLOCK_REALTIME) return real_gettime(clock, now);
  int64_t ns;
  /* The program may be stopped between the two reads. */
  do {
    ns = *ahead_ns;
    real_gettime(clock, now);
  } while (ns != *ahead_ns);
  ns += now->tv_nsec;
  *now = (struct timespec){now->tv_sec + ns / SECOND_NS, ns % SECOND_NS};
  return 0;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  (void)zone;
  struct timespec exact;
  clock_gettime(CLOCK_REALTIME, &exact);
  *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
  return 0;
}
