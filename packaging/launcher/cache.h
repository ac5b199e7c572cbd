/*
 * The cache directory, into which the executable extracts itself on its first start.
 *
 *   <parent>/walrus           XDG_CACHE_HOME, HOME/.cache
 *   <parent>/walrus-<uid>     /var/tmp, /tmp
 *     <version>-<hash>/       one per version; renamed to this name when it is complete
 *       <member> …            the members of the payload
 *       boot                  the boot id at which the files were written or last verified
 *       deno/                 the runtime's own caches
 *     tmp-<pid>-<time>/       being written, or left over from a killed process
 *
 * A directory is used only if this user or root owns it, and no other user can write to it.
 *
 * If other users can rename entries in the parent, they could replace the directory after this check. An example is a
 * Kubernetes emptyDir, which has mode 0777 and no sticky bit. Such a parent is the last resort, and the directory is
 * then pinned: it stays open, and all paths go through its descriptor in /proc/self/fd.
 */
#ifndef WALRUS_CACHE_H
#define WALRUS_CACHE_H

#include "payload.h"

#define PATH_BYTES_MAX 4096

struct cache {
  char path[PATH_BYTES_MAX];
  int is_pinned;
};

/*
 * Sets `cache` to a directory that contains all members, and extracts them if necessary. Returns 0. On failure, prints
 * the error for each candidate directory to stderr, and returns -1.
 */
int cache_prepare(const struct payload *payload, struct cache *cache);

#endif
