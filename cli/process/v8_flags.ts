/**
 * The V8 flags of a node. They work only on the runtime's command line. The packaged builds already
 * pass them. A node that is started from source with `deno run` executes itself again, once, with
 * the flags added.
 *
 * @module
 */

/**
 * The flags turn off two behaviors of V8:
 *
 * - After a quiet period of eight seconds, V8's memory reducer discards the optimized code of the
 *   request path. The next requests then run several times slower. `memory_watch.ts` enforces the
 *   budget instead.
 * - V8 collects a small heap after a few MiB of garbage, because it reserves room for the entire
 *   young generation.
 */
export const V8_FLAGS = "--v8-flags=--no-memory-reducer,--initial-old-space-size=128";

/**
 * Adds the V8 flags to a `deno run` command line. Returns `null` if it already has them, is not
 * `deno run`, or can't be run a second time.
 */
export function withV8Flags([program, command, ...rest]: readonly string[]): string[] | null {
  const isOwn = (word: string) => word.startsWith("--v8-flags=");
  const own = rest.find(isOwn);
  if (command !== "run" || own?.startsWith(V8_FLAGS)) return null;
  // A script from stdin ("-") can be read only once.
  if (rest.some((word) => word === "-" || word.startsWith("--watch"))) return null;
  // The user's flags come last, so they win.
  const flags = own?.replace("--v8-flags=", `${V8_FLAGS},`) ?? V8_FLAGS;
  return [program!, command, flags, ...rest.filter((word) => word !== own)];
}

/**
 * Runs the same command again in this process, with the flags. Returns if that is not needed or not
 * possible.
 */
export function maybeRestartWithV8Flags(): void {
  try {
    const words = withV8Flags(Deno.readTextFileSync("/proc/self/cmdline").split("\0").slice(0, -1));
    if (words === null) return;
    const libc = Deno.dlopen("libc.so.6", {
      execv: { parameters: ["buffer", "buffer"], result: "i32" },
    });
    const strings = [Deno.execPath(), ...words].map((word) =>
      new TextEncoder().encode(`${word}\0`)
    );
    const argv = strings.slice(1).map((bytes) =>
      Deno.UnsafePointer.value(Deno.UnsafePointer.of(bytes))
    );
    libc.symbols.execv(strings[0]!, BigUint64Array.of(...argv, 0n));
    strings.length = 0; // keeps them alive during the call
    libc.close();
  } catch {
    // Without Linux or FFI, the node runs with V8's defaults.
  }
}
