/*
 * TCP calls for native_network.ts and native_connection.ts, bypassing the runtime. Each function makes one or a few
 * system calls. Only host name resolution blocks. A negative result is an errno.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))
#define BACKLOG 4096
/* Limit of unsent bytes per socket (TCP_NOTSENT_LOWAT); bytes in flight don't count. Without it, the kernel buffers
 * 4 MB for each client that stops reading, and charges that memory to the node's container. */
#define UNSENT_BYTES_MAX (256 * 1024)
/* Size of the length that begins each frame, in the text protocol and in Kafka's. */
#define FRAME_LENGTH_BYTES 4
/* A getaddrinfo error, which is negative, is returned added to this base. */
#define UNKNOWN_HOST (-10000)

static uint16_t *port_of(const struct sockaddr_storage *address) {
  return address->ss_family == AF_INET6 ? &((struct sockaddr_in6 *)address)->sin6_port
                                        : &((struct sockaddr_in *)address)->sin_port;
}

static socklen_t length_of(const struct sockaddr_storage *address) {
  return address->ss_family == AF_INET6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in);
}

/* Formats the address as a NUL-terminated string, `[HOST]:PORT` or `HOST:PORT`. */
static void write_address(const struct sockaddr_storage *address, char *text) {
  char host[INET6_ADDRSTRLEN] = "";
  int is_long = address->ss_family == AF_INET6;
  const struct sockaddr_in6 *six = (const void *)address;
  const struct sockaddr_in *four = (const void *)address;
  inet_ntop(address->ss_family, is_long ? (const void *)&six->sin6_addr : &four->sin_addr, host, sizeof host);
  char *end = stpcpy(text, is_long ? "[" : "");
  end = stpcpy(end, host);
  end = stpcpy(end, is_long ? "]:" : ":");
  unsigned port = ntohs(*port_of(address));
  char digits[6];
  int count = 0;
  do digits[count++] = (char)('0' + port % 10);
  while ((port /= 10) > 0);
  while (count > 0) *end++ = digits[--count];
  *end = 0;
}

static void limit_unsent(int fd, int bytes) { setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &bytes, sizeof bytes); }

/* Accepted connections inherit these options on Linux. */
static void set_options(int fd, int32_t keep_alive_seconds) {
  int on = 1;
  limit_unsent(fd, UNSENT_BYTES_MAX);
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  if (keep_alive_seconds > 0) {
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &keep_alive_seconds, sizeof keep_alive_seconds);
  }
}

/*
 * Resolves a host name. Stores up to `most` addresses and returns their number, or a negative errno or getaddrinfo
 * error.
 */
EXPORT int32_t walrus_find(const char *host, int32_t port, struct sockaddr_storage *addresses, int32_t most) {
  struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
  int unknown = getaddrinfo(host, NULL, &hints, &found);
  if (unknown != 0) return unknown == EAI_SYSTEM ? -errno : UNKNOWN_HOST + unknown;
  int32_t count = 0;
  for (struct addrinfo *one = found; one && count < most; one = one->ai_next) {
    struct sockaddr_storage *address = &addresses[count++];
    memcpy(address, one->ai_addr, one->ai_addrlen);
    *port_of(address) = htons((uint16_t)port);
  }
  freeaddrinfo(found);
  return count;
}

/* Returns a listening socket, and stores the bound port in *port. */
EXPORT int32_t walrus_listen(const char *host, int32_t *port, int32_t keep_alive_seconds) {
  struct sockaddr_storage address;
  int32_t found = walrus_find(host, *port, &address, 1);
  if (found < 0) return found;
  int fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return -errno;
  int on = 1;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  set_options(fd, keep_alive_seconds);
  socklen_t length = length_of(&address);
  if (bind(fd, (struct sockaddr *)&address, length) < 0 || listen(fd, BACKLOG) < 0 ||
      getsockname(fd, (struct sockaddr *)&address, &length) < 0) {
    int error = errno;
    close(fd);
    return -error;
  }
  *port = ntohs(*port_of(&address));
  return fd;
}

/*
 * Starts connecting to an address from walrus_find, and returns the socket. It becomes writable when the attempt has
 * succeeded or failed.
 */
EXPORT int32_t walrus_connect(const struct sockaddr_storage *address, char *remote, int32_t keep_alive_seconds) {
  int fd = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return -errno;
  set_options(fd, keep_alive_seconds);
  if (connect(fd, (const struct sockaddr *)address, length_of(address)) < 0 && errno != EINPROGRESS) {
    int error = errno;
    close(fd);
    return -error;
  }
  write_address(address, remote);
  return fd;
}

/* Returns the negative errno of a failed connect, or 0. */
EXPORT int32_t walrus_socket_error(int32_t fd) {
  int error = 0;
  socklen_t length = sizeof error;
  return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &length) < 0 ? -errno : -error;
}

/*
 * Returns a connected socket, and stores the peer's address in `remote`. Returns -ECONNABORTED if the peer reset the
 * connection before it was accepted.
 */
EXPORT int32_t walrus_accept(int32_t fd, char *remote) {
  struct sockaddr_storage address;
  socklen_t length = sizeof address;
  int accepted;
  do accepted = accept4(fd, (struct sockaddr *)&address, &length, SOCK_CLOEXEC | SOCK_NONBLOCK);
  while (accepted < 0 && errno == EINTR);
  if (accepted < 0) return -errno;
  length = sizeof address;
  if (getpeername(accepted, (struct sockaddr *)&address, &length) < 0) {
    close(accepted);
    return -ECONNABORTED;
  }
  write_address(&address, remote);
  return accepted;
}

/*
 * Returns the number of bytes received, or 0 at end of stream.
 *
 * If only a frame's length has arrived, this acknowledges it at once. A client that writes the length and the body in
 * two calls holds the body back until then (Nagle's algorithm). The kernel would delay the acknowledgement by 40 ms,
 * because it expects a response to carry it.
 */
EXPORT int32_t walrus_receive(int32_t fd, uint8_t *into, uint32_t length) {
  ssize_t count;
  do count = recv(fd, into, length, MSG_DONTWAIT);
  while (count < 0 && errno == EINTR);
  /* A read that fills its buffer is the end of a large frame, or has left more bytes in the socket. */
  if (count == FRAME_LENGTH_BYTES && count < length) setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &(int){1}, sizeof(int));
  return count < 0 ? -errno : (int32_t)count;
}

/*
 * Returns the number of bytes that the kernel accepted. Sends until it is done or gets EAGAIN, because edge-triggered
 * epoll reports writability only after EAGAIN.
 */
EXPORT int32_t walrus_send(int32_t fd, const uint8_t *bytes, uint32_t length) {
  uint32_t sent = 0;
  while (sent < length) {
    ssize_t count = send(fd, bytes + sent, length - sent, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (count >= 0) sent += (uint32_t)count;
    else if (errno != EINTR) return sent > 0 ? (int32_t)sent : -errno; /* the next call returns the error */
  }
  return (int32_t)sent;
}

/*
 * Sends `parts` with one sendmsg(2). During the call, the socket may buffer `unsent_max` unsent bytes instead of the
 * default. Returns the number of bytes that the kernel accepted, or 0 on error. A later `walrus_send` reports the
 * error.
 */
EXPORT int32_t walrus_send_parts(int32_t fd, struct iovec *parts, uint32_t count, int32_t unsent_max) {
  struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
  if (unsent_max != UNSENT_BYTES_MAX) limit_unsent(fd, unsent_max);
  ssize_t sent = sendmsg(fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (unsent_max != UNSENT_BYTES_MAX) limit_unsent(fd, UNSENT_BYTES_MAX);
  return sent < 0 ? 0 : (int32_t)sent;
}

/* Returns the number of unsent bytes in the socket buffer. */
EXPORT int32_t walrus_unsent(int32_t fd) {
  struct sockaddr_storage address;
  socklen_t length = sizeof address;
  /* After a reset, the kernel has dropped the bytes but still counts them. */
  if (getpeername(fd, (struct sockaddr *)&address, &length) < 0) return 0;
  int bytes;
  return ioctl(fd, SIOCOUTQNSD, &bytes) < 0 ? -errno : bytes;
}

// Fails only if the peer has reset the connection, which the next receive reports.
EXPORT void walrus_close_write(int32_t fd) { shutdown(fd, SHUT_WR); }

EXPORT void walrus_close(int32_t fd) { close(fd); }
