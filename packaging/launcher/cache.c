#define _GNU_SOURCE
#include "cache.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "unpack.h"

#define ROOTS_MAX 4
/* A directory in use is touched at most once per TOUCH_SECONDS. Extracting a new version removes directories that have
 * been unused for UNUSED_SECONDS_MAX. */
#define TOUCH_SECONDS (24 * 3600)
#define UNUSED_SECONDS_MAX (30 * 24 * 3600)
#define LEFTOVER_SECONDS_MAX 3600
#define DEPTH_MAX 8

static const char UNSAFE_PARENT[] = "other users can write to it";

struct root {
  char parent[PATH_BYTES_MAX];
  char name[32];
};

/* Whether a path from the environment is absolute, and short enough to append the cache's file names. */
static int is_usable(const char *path) {
  return path != NULL && path[0] == '/' && strlen(path) < PATH_BYTES_MAX - 256;
}

static int list_roots(struct root roots[ROOTS_MAX]) {
  int count = 0;
  const char *cache_home = getenv("XDG_CACHE_HOME");
  const char *home = getenv("HOME");
  if (is_usable(cache_home)) {
    snprintf(roots[count].parent, PATH_BYTES_MAX, "%s", cache_home);
    strcpy(roots[count++].name, "walrus");
  }
  if (is_usable(home)) {
    snprintf(roots[count].parent, PATH_BYTES_MAX, "%s/.cache", home);
    strcpy(roots[count++].name, "walrus");
  }
  static const char *const SHARED[] = {"/var/tmp", "/tmp"};
  for (int i = 0; i < 2; i++) {
    strcpy(roots[count].parent, SHARED[i]);
    snprintf(roots[count++].name, sizeof(roots[0].name), "walrus-%u", (unsigned)geteuid());
  }
  return count;
}

static int is_trusted_owner(const struct stat *stat) {
  return stat->st_uid == geteuid() || stat->st_uid == 0;
}

/*
 * Opens a cache root, and creates it if necessary. Returns -1 and sets `reason` if it is unusable. `is_pinned` means
 * that the caller uses only the descriptor and never the path, so the parent's permissions don't matter.
 */
static int open_root(const struct root *root, int is_pinned, const char **reason) {
  mkdir(root->parent, 0700);
  int parent = open(root->parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
  struct stat stat;
  if (parent < 0 || fstat(parent, &stat) != 0) {
    *reason = strerror(errno);
    if (parent >= 0) close(parent);
    return -1;
  }
  /* A user who can rename entries in the parent could substitute another directory. */
  int is_shared = (stat.st_mode & 022) != 0 && (stat.st_mode & S_ISVTX) == 0;
  if (!is_pinned && (!is_trusted_owner(&stat) || is_shared)) {
    *reason = UNSAFE_PARENT;
    close(parent);
    return -1;
  }
  int made = mkdirat(parent, root->name, 0700);
  int made_errno = errno;
  int folder = openat(parent, root->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  int open_errno = errno;
  close(parent);
  struct statvfs volume;
  if (folder < 0) {
    *reason = strerror(made != 0 && made_errno != EEXIST ? made_errno : open_errno);
    return -1;
  }
  if (fstat(folder, &stat) != 0 || fstatvfs(folder, &volume) != 0) {
    *reason = strerror(errno);
  } else if (!is_trusted_owner(&stat) || (stat.st_mode & 022) != 0) {
    *reason = "it belongs to another user, or other users can write to it";
  } else if ((volume.f_flag & ST_NOEXEC) != 0) {
    *reason = "its file system is mounted with noexec";
  } else {
    return folder;
  }
  close(folder);
  return -1;
}

static void touch_if_stale(int folder, const struct stat *stat) {
  if (time(NULL) - stat->st_mtime > TOUCH_SECONDS) futimens(folder, NULL);
}

/*
 * Whether the payload's directory contains all members. Sizes are checked on every start. Contents are compared once
 * per boot, because a power failure may lose unsynced writes. (Syncing 95 MB would triple the time of the first start.)
 * If root owns the directory, its contents are trusted like any installed program.
 */
static int is_complete(int root, const struct payload *payload) {
  int folder = openat(root, payload->folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (folder < 0) return 0;
  struct stat stat;
  int complete = fstat(folder, &stat) == 0 && is_trusted_owner(&stat) && (stat.st_mode & 022) == 0;
  int is_own = complete && stat.st_uid == geteuid();
  struct stat folder_stat = stat;
  for (uint32_t i = 0; complete && i < payload->member_count; i++) {
    const struct member *member = &payload->members[i];
    complete = fstatat(folder, member->name, &stat, AT_SYMLINK_NOFOLLOW) == 0 &&
               S_ISREG(stat.st_mode) && is_trusted_owner(&stat) && (stat.st_mode & 022) == 0 &&
               (uint64_t)stat.st_size == member->length;
  }
  if (complete && is_own && !unpack_is_of_this_boot(folder)) {
    complete = unpack_compare(folder, payload) == 0;
    if (complete) unpack_mark_boot(folder);
  }
  if (complete && is_own) touch_if_stale(folder, &folder_stat);
  close(folder);
  return complete;
}

/* Removes a directory recursively, and ignores errors. */
static void remove_folder(int parent, const char *name, int depth) {
  int folder = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  DIR *entries = folder < 0 ? NULL : fdopendir(folder);
  if (entries == NULL) {
    if (folder >= 0) close(folder);
    return;
  }
  struct dirent *entry;
  while ((entry = readdir(entries)) != NULL) {
    if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0) continue;
    if (unlinkat(folder, entry->d_name, 0) != 0 && depth < DEPTH_MAX) {
      remove_folder(folder, entry->d_name, depth + 1);
    }
  }
  closedir(entries);
  unlinkat(parent, name, AT_REMOVEDIR);
}

/* Removes long-unused versions and the leftovers of killed processes. A running process no longer needs its files. */
static void remove_unused(int root, const char *keep) {
  int copy = openat(root, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  DIR *entries = copy < 0 ? NULL : fdopendir(copy);
  if (entries == NULL) return;
  struct dirent *entry;
  while ((entry = readdir(entries)) != NULL) {
    struct stat stat;
    if (entry->d_name[0] == '.' || strcmp(entry->d_name, keep) == 0) continue;
    if (fstatat(root, entry->d_name, &stat, AT_SYMLINK_NOFOLLOW) != 0 || !S_ISDIR(stat.st_mode)) {
      continue;
    }
    int is_leftover = strncmp(entry->d_name, "tmp-", 4) == 0;
    time_t seconds_max = is_leftover ? LEFTOVER_SECONDS_MAX : UNUSED_SECONDS_MAX;
    if (time(NULL) - stat.st_mtime > seconds_max) remove_folder(root, entry->d_name, 0);
  }
  closedir(entries);
}

/*
 * Renames the completed directory to its final name. If another process won the race, its directory is used. A corrupt
 * directory is swapped atomically, because another process may have validated it and relies on the name to exist.
 */
static int install(int root, const char *temporary, const struct payload *payload) {
  if (renameat(root, temporary, root, payload->folder) == 0) return 0;
  if (errno != EEXIST && errno != ENOTEMPTY && errno != ENOTDIR) return errno;
  if (is_complete(root, payload)) return 0;
  if (renameat2(root, temporary, root, payload->folder, RENAME_EXCHANGE) == 0) return 0;
  if (errno != EINVAL && errno != ENOSYS) return errno;
  /* This file system doesn't support RENAME_EXCHANGE, so the name is briefly missing. */
  char aside[64];
  snprintf(aside, sizeof(aside), "tmp-%ld-aside", (long)getpid());
  if (renameat(root, payload->folder, root, aside) != 0 && errno != ENOENT) return errno;
  int error = renameat(root, temporary, root, payload->folder) == 0 ? 0 : errno;
  remove_folder(root, aside, 0);
  unlinkat(root, aside, 0);
  return error != 0 && is_complete(root, payload) ? 0 : error;
}

static int unpack(int root, const struct payload *payload) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  char temporary[64];
  snprintf(temporary, sizeof(temporary), "tmp-%ld-%lld%09ld", (long)getpid(), (long long)now.tv_sec,
           now.tv_nsec);
  if (mkdirat(root, temporary, 0700) != 0) return errno;
  int folder = openat(root, temporary, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  int error = folder < 0 ? errno : unpack_write(folder, payload);
  if (error == 0) unpack_mark_boot(folder);
  if (folder >= 0) close(folder);
  if (error == 0) error = install(root, temporary, payload);
  /* The temporary name may still hold an incomplete or redundant directory, or the corrupt one after a swap. */
  remove_folder(root, temporary, 0);
  unlinkat(root, temporary, 0);
  return error;
}

/* Extracts the payload into an open root if necessary, and sets the cache's path. Returns 0 or an errno. */
static int prepare(int fd, const struct root *root, const struct payload *payload, struct cache *cache) {
  if (!is_complete(fd, payload)) {
    int error = unpack(fd, payload);
    if (error != 0) return error;
    /* A pinned root may be an unrelated directory of this user, which another user has renamed. */
    if (!cache->is_pinned) remove_unused(fd, payload->folder);
  }
  int length;
  if (cache->is_pinned) {
    int inherited = fcntl(fd, F_DUPFD, STDERR_FILENO + 1); /* stays open across execv */
    if (inherited < 0) return errno;
    length = snprintf(cache->path, PATH_BYTES_MAX, "/proc/self/fd/%d/%s", inherited, payload->folder);
  } else {
    length = snprintf(cache->path, PATH_BYTES_MAX, "%s/%s/%s", root->parent, root->name, payload->folder);
  }
  return length > 0 && length < PATH_BYTES_MAX ? 0 : ENAMETOOLONG;
}

int cache_prepare(const struct payload *payload, struct cache *cache) {
  static struct root roots[ROOTS_MAX];
  int count = list_roots(roots);
  const char *reasons[ROOTS_MAX];
  /* The second pass retries the roots that have an unsafe parent. */
  for (int attempt = 0; attempt < 2 * count; attempt++) {
    int i = attempt % count;
    cache->is_pinned = attempt >= count;
    if (cache->is_pinned && reasons[i] != UNSAFE_PARENT) continue;
    int root = open_root(&roots[i], cache->is_pinned, &reasons[i]);
    if (root < 0) continue;
    int error = prepare(root, &roots[i], payload, cache);
    close(root);
    if (error == 0) return 0;
    if (error == EBADMSG) {
      fprintf(stderr, "walrus: The executable is corrupt. Download it again.\n");
      return -1;
    }
    reasons[i] = strerror(error);
  }
  fprintf(stderr, "walrus: No usable directory to extract the executable into:");
  for (int i = 0; i < count; i++) {
    fprintf(stderr, "%s %s/%s (%s)", i == 0 ? "" : ",", roots[i].parent, roots[i].name, reasons[i]);
  }
  fprintf(stderr, ". Set XDG_CACHE_HOME to a writable directory.\n");
  return -1;
}
