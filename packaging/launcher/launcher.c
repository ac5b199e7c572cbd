/*
 * The entry point of the self-extracting executable, the alternative to `deno compile`. On its first start
 * it extracts the runtime, the program and the shim into a cache directory. It then calls execv on the runtime, so the
 * program keeps the process id, receives signals directly, and sets the exit code.
 *
 * In the container image, the files are already in the directory WALRUS_UNPACKED, and the launcher has no payload.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cache.h"

/* Member names, as in packaging/launcher_form.ts. The runtime is named `walrus`, because `ps` shows that name. */
#define RUNTIME "walrus"
#define PROGRAM "walrus.js"
#define SHIM "walrus_shim.so"

/* These flags make the runtime load only the program, and no files from the user's directories. */
static const char *const FLAGS[] = {
    "run",           "--quiet",       "--allow-all", "--no-config", "--no-lock", "--no-prompt",
    "--cached-only", "--no-remote",   "--no-npm",
    /* See cli/process/v8_flags.ts. */
    "--v8-flags=--no-memory-reducer,--initial-old-space-size=128",
};
#define FLAG_COUNT (sizeof(FLAGS) / sizeof(FLAGS[0]))

/*
 * The runtime reads variables that are meant for other programs. NODE_OPTIONS, for example, can load code or open a
 * debugger. Only the host's CA and proxy settings apply to Walrus. packaging/npm/files/launcher.js has the same lists.
 */
static const char *const RUNTIME_PREFIXES[] = {"DENO_", "NODE_", "OTEL_", NULL};
static const char *const NETWORK_VARIABLES[] = {
    "DENO_CERT=", "DENO_TLS_CA_STORE=", "NODE_EXTRA_CA_CERTS=", "NODE_USE_ENV_PROXY=", "NODE_USE_SYSTEM_CA=", NULL,
};

static char *path_of(const char *folder, const char *name) {
  char *path = NULL;
  if (asprintf(&path, "%s/%s", folder, name) < 0) {
    fprintf(stderr, "walrus: out of memory\n");
    exit(1);
  }
  return path;
}

/*
 * Blocks signals until the node installs its handlers, a few hundred milliseconds later. Otherwise a signal would kill
 * the process, or be ignored if it is PID 1 in a container. Blocked signals stay pending across execv, until
 * cli/process/process_signals.ts unblocks them.
 */
static int hold_signals(void) {
  sigset_t held;
  sigemptyset(&held);
  sigaddset(&held, SIGTERM);
  sigaddset(&held, SIGINT);
  sigaddset(&held, SIGHUP);
  return sigprocmask(SIG_BLOCK, &held, NULL) == 0 && setenv("WALRUS_SIGNALS_HELD", "1", 1) == 0;
}

/* The runtime opens a debugger on SIGUSR1. Blocks that signal until cli/process/debugger_signal.ts discards it. */
static int block_debugger_signal(void) {
  sigset_t blocked;
  sigemptyset(&blocked);
  sigaddset(&blocked, SIGUSR1);
  return sigprocmask(SIG_BLOCK, &blocked, NULL) == 0;
}

static int has_prefix(const char *text, const char *const *prefixes) {
  for (; *prefixes != NULL; prefixes++) {
    if (strncmp(text, *prefixes, strlen(*prefixes)) == 0) return 1;
  }
  return 0;
}

static void remove_runtime_variables(void) {
  char **kept = environ;
  for (char **entry = environ; *entry != NULL; entry++) {
    if (!has_prefix(*entry, RUNTIME_PREFIXES) || has_prefix(*entry, NETWORK_VARIABLES)) *kept++ = *entry;
  }
  *kept = NULL;
}

/* Finds or creates the directory with the members. Returns 0, or prints the error and returns -1. */
static int find_files(struct cache *cache) {
#ifdef WALRUS_UNPACKED
  strcpy(cache->path, WALRUS_UNPACKED);
  return 0;
#else
  static struct payload payload;
  const char *error = payload_open(&payload);
  if (error == NULL) return cache_prepare(&payload, cache);
  fprintf(stderr, "walrus: %s\n", error);
  return -1;
#endif
}

int main(int argc, char **argv) {
  int is_node = argc > 1 && strcmp(argv[1], "serve") == 0;
  if (!block_debugger_signal() || (is_node && !hold_signals())) {
    fprintf(stderr, "walrus: %s\n", strerror(errno));
    return 1;
  }
  remove_runtime_variables();
  static struct cache cache;
  if (find_files(&cache) != 0) return 1;
  const char *folder = cache.path;
  /* SQLite resolves /proc/self/fd to the unsafe path, so a pinned directory must not hold the runtime's code cache. */
  const char *runtime_cache = cache.is_pinned ? "/dev/null" : path_of(folder, "deno");

  char *runtime = path_of(folder, RUNTIME);
  if (setenv("WALRUS_SHIM", path_of(folder, SHIM), 1) != 0 ||
      setenv("DENO_DIR", runtime_cache, 1) != 0 ||
      setenv("DENO_NO_UPDATE_CHECK", "1", 1) != 0) {
    fprintf(stderr, "walrus: out of memory\n");
    return 1;
  }
  size_t user_count = argc > 1 ? (size_t)argc - 1 : 0;
  const char **args = calloc(FLAG_COUNT + user_count + 3, sizeof(char *));
  if (args == NULL) {
    fprintf(stderr, "walrus: out of memory\n");
    return 1;
  }
  size_t count = 0;
  args[count++] = "walrus";
  for (size_t i = 0; i < FLAG_COUNT; i++) args[count++] = FLAGS[i];
  args[count++] = path_of(folder, PROGRAM);
  for (size_t i = 0; i < user_count; i++) args[count++] = argv[i + 1];
  execv(runtime, (char *const *)args);
  /* The kernel also reports "no such file" if the dynamic loader is missing. */
  fprintf(stderr, "walrus: Failed to start %s: %s%s\n", runtime, strerror(errno),
          errno == ENOENT ? " (it needs glibc: on Alpine, use a Debian-based image)" : "");
  return 1;
}
