/*
 * A single-threaded load generator for all compared servers. An input file contains the requests and describes how to
 * recognize responses. See protocol.ts for its format.
 *
 * load --protocol FILE --ports P[,P…] [--connections N] [--group G] [--rate R] [--warm-up S] [--seconds S]
 *
 * With --rate, it runs an open loop: requests are sent on a fixed schedule, regardless of outstanding responses. Each
 * connection sends bursts of G requests. The thread never sleeps, and needs a dedicated CPU. If more than a second's
 * worth of requests is outstanding, the server is overloaded. The generator then stops sending and waits for the
 * responses.
 *
 * Without --rate, it runs a closed loop: each connection always has G requests in flight.
 *
 * Latency is measured from when a request is sent (or would be, if the socket were writable) until the kernel receives
 * the response. This excludes pauses of the generator, which are long and frequent on a shared host.
 *
 * Prints one line of JSON. Arguments and output: bench/peers/README.md.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum {
  INPUT_BYTES = 64 * 1024,
  REQUESTS_PER_WRITE = 64,
  EVENTS_MAX = 256,
  PORTS_MAX = 16,
  LENGTH_BYTES = 4,
  /* One bucket per microsecond, up to ten seconds. */
  BUCKETS = 10 * 1000 * 1000,
  /* Maximum sleep time of a closed loop, so that it stops on time. */
  SLEEP_MS = 20,
};
static const double SETTLE_SECONDS = 0.05;
static const double LATE_SECONDS = 1e-3;
static const double BEHIND_SECONDS_MAX = 1;
static const double DRAIN_SECONDS_MAX = 60;

struct bytes {
  uint8_t *at;
  uint32_t length;
};

/* The response framings, as numbered in the input file. */
enum { LITTLE_ENDIAN_FRAMES, BIG_ENDIAN_FRAMES, LINES };

static struct {
  uint32_t framing;
  /* A successful response has these bytes at this position. */
  uint32_t success_at;
  struct bytes success;
  /* Lines that start with one of these characters are ignored. */
  struct bytes ignored;
} responses;

struct connection {
  int fd;
  /* The requests, which are sent in a cycle. */
  struct bytes *requests;
  uint32_t request_count, next_request;
  /* Requests that are waiting for the socket, and the number of bytes written of the first one. */
  uint64_t queued;
  size_t written_bytes;
  uint64_t sent, answered;
  /* Ring buffer with the send time of each request. */
  double *sent_at;
  size_t input_bytes;
  uint8_t input[INPUT_BYTES];
};

static struct {
  const char *protocol, *ports;
  long connections, group;
  double rate, warm_up, seconds;
} options = {.connections = 64, .group = 1, .warm_up = 1, .seconds = 5};

static struct connection *connections;
static uint32_t buckets[BUCKETS];
static double start, count_from, end;
/* Maximum number of outstanding requests per connection. In an open loop, this is all of them. */
static uint64_t ring_length;
static uint64_t sent, answered, counted;

static void fail(const char *format, ...) {
  va_list values;
  va_start(values, format);
  vfprintf(stderr, format, values);
  va_end(values);
  fputc('\n', stderr);
  exit(1);
}

static double seconds_of(const struct timespec *time) {
  return (double)time->tv_sec + (double)time->tv_nsec / 1e9;
}

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_REALTIME, &time); /* the clock of the kernel's timestamps */
  return seconds_of(&time);
}

static uint32_t little_endian(const uint8_t *at) {
  return (uint32_t)at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}

static uint32_t big_endian(const uint8_t *at) {
  return __builtin_bswap32(little_endian(at));
}

static struct bytes read_file(const char *path) {
  FILE *file = fopen(path, "rb");
  if (!file) fail("%s: %s", path, strerror(errno));
  fseek(file, 0, SEEK_END);
  struct bytes whole = {.length = (uint32_t)ftell(file)};
  whole.at = malloc(whole.length);
  rewind(file);
  if (fread(whole.at, 1, whole.length, file) != whole.length) fail("failed to read %s", path);
  fclose(file);
  return whole;
}

/* Consumes a length-prefixed field from the start of the file. */
static struct bytes take_bytes(struct bytes *file) {
  struct bytes taken = {.at = file->at + LENGTH_BYTES};
  if (file->length >= LENGTH_BYTES) taken.length = little_endian(file->at);
  if (file->length < LENGTH_BYTES || taken.length > file->length - LENGTH_BYTES) fail("the file is too short");
  file->at = taken.at + taken.length;
  file->length -= LENGTH_BYTES + taken.length;
  return taken;
}

static int connect_to(int port) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof address) < 0) fail("connect: %s", strerror(errno));
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  setsockopt(fd, SOL_SOCKET, SO_TIMESTAMPNS, &on, sizeof on);
  fcntl(fd, F_SETFL, O_NONBLOCK);
  return fd;
}

/* Reads the file, and opens the connections. */
static int open_connections(void) {
  int ports[PORTS_MAX], port_count = 0;
  for (const char *at = options.ports; at && *at && port_count < PORTS_MAX; at += strspn(at, ",")) {
    ports[port_count++] = (int)strtol(at, (char **)&at, 10);
  }
  if (port_count == 0 || !options.protocol) fail("--protocol and --ports are required");
  struct bytes file = read_file(options.protocol);
  responses.framing = little_endian(take_bytes(&file).at);
  responses.success_at = little_endian(take_bytes(&file).at);
  responses.success = take_bytes(&file);
  responses.ignored = take_bytes(&file);
  struct bytes first = file;
  int poll = epoll_create1(0);
  double groups = options.rate * (options.warm_up + options.seconds) / (double)(options.group * options.connections);
  ring_length = (uint64_t)options.group * ((uint64_t)groups + 2);
  connections = calloc((size_t)options.connections, sizeof *connections);
  for (long i = 0; i < options.connections; i++) {
    struct connection *connection = &connections[i];
    if (file.length == 0) file = first;
    connection->request_count = little_endian(take_bytes(&file).at);
    connection->requests = calloc(connection->request_count, sizeof *connection->requests);
    for (uint32_t r = 0; r < connection->request_count; r++) connection->requests[r] = take_bytes(&file);
    connection->fd = connect_to(ports[i % port_count]);
    connection->sent_at = calloc(ring_length, sizeof *connection->sent_at);
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, .data.ptr = connection};
    epoll_ctl(poll, EPOLL_CTL_ADD, connection->fd, &event);
  }
  return poll;
}

/* Writes as many queued requests as the socket accepts. */
static void flush(struct connection *connection) {
  while (connection->queued > 0) {
    int count = connection->queued < REQUESTS_PER_WRITE ? (int)connection->queued : REQUESTS_PER_WRITE;
    struct iovec parts[REQUESTS_PER_WRITE];
    for (int i = 0; i < count; i++) {
      struct bytes request = connection->requests[(connection->next_request + i) % connection->request_count];
      size_t from = i == 0 ? connection->written_bytes : 0;
      parts[i] = (struct iovec){request.at + from, request.length - from};
    }
    ssize_t written = writev(connection->fd, parts, count);
    if (written < 0 && errno == EAGAIN) return;
    if (written < 0) fail("write: %s", strerror(errno));
    int whole = 0;
    for (; whole < count && (size_t)written >= parts[whole].iov_len; whole++) written -= parts[whole].iov_len;
    connection->written_bytes = (whole == 0 ? connection->written_bytes : 0) + (size_t)written;
    connection->next_request = (connection->next_request + whole) % connection->request_count;
    connection->queued -= whole;
  }
}

static void send_requests(struct connection *connection, uint64_t count, double at) {
  for (uint64_t i = 0; i < count; i++) connection->sent_at[(connection->sent + i) % ring_length] = at;
  connection->sent += count;
  connection->queued += count;
  sent += count;
  flush(connection);
}

/* Prints an error response and exits. */
static void refuse(const uint8_t *response, size_t length) {
  fprintf(stderr, "a request failed with the response: ");
  for (size_t i = 0; i < length && i < 200; i++) {
    fprintf(stderr, response[i] >= ' ' && response[i] <= '~' ? "%c" : "\\x%02x", response[i]);
  }
  fail("");
}

/* Returns the length of the response or ignored line at the start of the input, or 0 if it is incomplete. */
static size_t next_answer(const uint8_t *at, size_t available, int *is_answer) {
  size_t from = 0, until;
  *is_answer = 1;
  if (responses.framing == LINES) {
    const uint8_t *line_end = memchr(at, '\n', available);
    if (!line_end) return 0;
    until = (size_t)(line_end - at) + 1;
    if (memchr(responses.ignored.at, at[0], responses.ignored.length)) {
      *is_answer = 0;
      return until;
    }
  } else {
    if (available < LENGTH_BYTES) return 0;
    from = LENGTH_BYTES;
    until = from + (responses.framing == BIG_ENDIAN_FRAMES ? big_endian(at) : little_endian(at));
    if (until > available) return 0;
  }
  size_t success_at = from + responses.success_at;
  if (success_at + responses.success.length > until ||
      memcmp(at + success_at, responses.success.at, responses.success.length)) {
    refuse(at + from, until - from);
  }
  return until;
}

/*
 * Counts the complete responses in the input, whose last bytes arrived at the given time. Each response belongs to the
 * oldest outstanding request.
 */
static void count_answers(struct connection *connection, double at) {
  size_t offset = 0, length;
  uint64_t taken = 0;
  int is_answer;
  while ((length = next_answer(connection->input + offset, connection->input_bytes - offset, &is_answer)) > 0) {
    offset += length;
    if (!is_answer) continue;
    double sent_at = connection->sent_at[connection->answered++ % ring_length];
    taken++;
    if (at >= count_from && at < end) counted++;
    if (sent_at < count_from) continue;
    double us = (at - sent_at) * 1e6;
    buckets[us < 0 ? 0 : us >= BUCKETS ? BUCKETS - 1 : (long)us]++;
  }
  connection->input_bytes -= offset;
  memmove(connection->input, connection->input + offset, connection->input_bytes);
  answered += taken;
  if (options.rate == 0 && at < end) send_requests(connection, taken, now());
}

/* Reads from the socket, and reports when the kernel received the last bytes. */
static ssize_t receive(int fd, void *into, size_t room, double *at) {
  union {
    char bytes[CMSG_SPACE(sizeof(struct timespec))];
    struct cmsghdr aligned;
  } control;
  struct iovec part = {into, room};
  struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
  ssize_t got = recvmsg(fd, &message, 0);
  if (got <= 0) return got;
  struct cmsghdr *first = CMSG_FIRSTHDR(&message);
  struct timespec time;
  if (first && first->cmsg_type == SCM_TIMESTAMPNS) {
    memcpy(&time, CMSG_DATA(first), sizeof time);
    *at = seconds_of(&time);
  } else {
    *at = now();
  }
  return got;
}

/* Reads all available data. With edge-triggered events, a short read means that the socket is drained. */
static void take_input(struct connection *connection, int is_closing) {
  for (;;) {
    size_t room = INPUT_BYTES - connection->input_bytes;
    if (room == 0) fail("a response exceeds %d bytes", INPUT_BYTES);
    double at;
    ssize_t got = receive(connection->fd, connection->input + connection->input_bytes, room, &at);
    if (got < 0 && errno == EAGAIN) return;
    if (got < 0) fail("read: %s", strerror(errno));
    if (got == 0) fail("the server closed the connection");
    connection->input_bytes += (size_t)got;
    count_answers(connection, at);
    if ((size_t)got < room && !is_closing) return;
  }
}

static double quantile_ms(uint64_t total, double share) {
  uint64_t rank = (uint64_t)((double)total * share), seen = 0;
  if (total == 0) return 0;
  if (rank >= total) rank = total - 1;
  for (long i = 0; i < BUCKETS; i++) {
    seen += buckets[i];
    if (seen > rank) return (double)i / 1e3;
  }
  return BUCKETS / 1e3;
}

static void parse_options(int count, char **values) {
  for (int i = 1; i + 1 < count; i += 2) {
    const char *name = values[i], *value = values[i + 1];
    if (!strcmp(name, "--protocol")) options.protocol = value;
    else if (!strcmp(name, "--ports")) options.ports = value;
    else if (!strcmp(name, "--connections")) options.connections = atol(value);
    else if (!strcmp(name, "--group")) options.group = atol(value);
    else if (!strcmp(name, "--rate")) options.rate = atof(value);
    else if (!strcmp(name, "--warm-up")) options.warm_up = atof(value);
    else if (!strcmp(name, "--seconds")) options.seconds = atof(value);
    else fail("unknown argument %s", name);
  }
}

int main(int count, char **values) {
  parse_options(count, values);
  signal(SIGPIPE, SIG_IGN);
  int poll = open_connections();
  int is_open_loop = options.rate > 0, keeps_up = 1;
  double groups_per_second = options.rate / (double)options.group;
  uint64_t groups = 0, late = 0;
  start = now() + SETTLE_SECONDS;
  count_from = start + options.warm_up;
  end = count_from + options.seconds;
  while (now() < start) usleep(1000);
  for (long i = 0; i < options.connections && !is_open_loop; i++) {
    send_requests(&connections[i], (uint64_t)options.group, now());
  }
  for (;;) {
    double at = now();
    uint64_t due = is_open_loop ? (uint64_t)(((at < end ? at : end) - start) * groups_per_second) + 1 : 0;
    for (; groups < due; groups++) {
      if (at - (start + (double)groups / groups_per_second) > LATE_SECONDS) late += (uint64_t)options.group;
      send_requests(&connections[groups % (uint64_t)options.connections], (uint64_t)options.group, at);
    }
    /* Check only here, because this thread may have been descheduled while the last requests became due. */
    if (at >= end && (answered == sent || at >= end + DRAIN_SECONDS_MAX)) break;
    if (is_open_loop && at < end && (double)(sent - answered) > options.rate * BEHIND_SECONDS_MAX) {
      keeps_up = 0;
      end = at;
    }
    struct epoll_event events[EVENTS_MAX];
    int ready = epoll_wait(poll, events, EVENTS_MAX, is_open_loop ? 0 : SLEEP_MS);
    for (int i = 0; i < ready; i++) {
      struct connection *connection = events[i].data.ptr;
      if (events[i].events & ~(uint32_t)EPOLLOUT) take_input(connection, events[i].events & EPOLLRDHUP);
      flush(connection);
    }
  }
  if (answered < sent) keeps_up = 0;
  uint64_t total = 0;
  for (long i = 0; i < BUCKETS; i++) total += buckets[i];
  double per_second = keeps_up ? (double)counted / options.seconds : (double)answered / (now() - start);
  printf("{\"sent\":%lu,\"answered\":%lu,\"sentLate\":%lu,\"keepsUp\":%s,\"perSecond\":%.1f,", sent, answered, late,
         keeps_up ? "true" : "false", per_second);
  printf("\"p50Ms\":%.3f,\"p90Ms\":%.3f,\"p99Ms\":%.3f,\"p999Ms\":%.3f,\"maxMs\":%.3f}\n", quantile_ms(total, 0.5),
         quantile_ms(total, 0.9), quantile_ms(total, 0.99), quantile_ms(total, 0.999), quantile_ms(total, 1));
  return 0;
}
