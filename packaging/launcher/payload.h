/*
 * The payload: the files that are appended to the launcher in the executable.
 *
 *   the file      | launcher (ELF) | stream | table | trailer |
 *
 *   stream        the concatenated members, as one zstd frame (codec 1) or uncompressed (codec 0)
 *   table         for each member, 64 bytes:
 *                   0  48  name, padded with zeros
 *                  48   8  length in bytes, little-endian
 *                  56   4  mode
 *                  60   4  zero
 *   trailer       the file's last 96 bytes:
 *                   0   8  "WALRUSX1"
 *                   8   8  file offset of the stream in bytes
 *                  16   8  length of the stream in bytes
 *                  24   4  codec
 *                  28   4  number of members
 *                  32  64  name of the cache directory: version and content hash, padded with zeros
 *
 * packaging/payload.ts writes it.
 */
#ifndef WALRUS_PAYLOAD_H
#define WALRUS_PAYLOAD_H

#include <stddef.h>
#include <stdint.h>

#define MEMBERS_MAX 256
#define MEMBER_NAME_BYTES 48
#define FOLDER_NAME_BYTES 64

struct member {
  char name[MEMBER_NAME_BYTES];
  uint64_t length;
  uint32_t mode;
  uint32_t zero;
};

struct payload {
  const uint8_t *stream;
  uint64_t stream_length;
  uint32_t codec;
  uint32_t member_count;
  struct member members[MEMBERS_MAX];
  char folder[FOLDER_NAME_BYTES];
};

/* Called with the next chunk of the stream. Returns 0, or an errno that stops the walk. */
typedef int (*payload_sink)(void *context, const uint8_t *bytes, size_t length);

/* Maps the payload of the running executable. Returns NULL, or an error message for the user. */
const char *payload_open(struct payload *payload);

/* Passes the bytes of all members to the sink. Returns 0, the sink's errno, or EBADMSG for a corrupt stream. */
int payload_walk(const struct payload *payload, payload_sink sink, void *context);

#endif
