/**
 * Runs several test files in one isolate: `deno test -A tests/runner/file_group.ts -- FILE…`.
 *
 * By default, Deno starts an isolate for each file, and loads and compiles all of its imports
 * again. That costs more than most unit tests do. Sharing is safe, because a lint rule forbids
 * mutable module state.
 *
 * Each test is registered as `FILE: NAME`. `junit.ts` splits that name again.
 *
 * @module
 */

import { pathToFileURL } from "node:url";

/**
 * The timers that the running file's tests have started. Many tests leave a log store open, with
 * its timers.
 */
class FileTimers {
  #file: string | undefined;
  readonly #timers: ReturnType<typeof setTimeout>[] = [];

  /** Wraps a timer function, to record the timers that tests start. */
  recording<T extends typeof setTimeout | typeof setInterval>(start: T): T {
    return new Proxy(start, {
      apply: (target, self, args) => {
        const timer = Reflect.apply(target, self, args);
        if (this.#file !== undefined) this.#timers.push(timer);
        return timer;
      },
    });
  }

  /**
   * Called before each test. Cancels the previous file's timers, as the end of its own isolate
   * would.
   */
  onTestStart(file: string): void {
    if (file === this.#file) return;
    this.#file = file;
    for (const timer of this.#timers.splice(0)) clearTimeout(timer);
  }
}

/**
 * Converts the arguments of `Deno.test()`, which are an optional name, options and function, to one
 * definition.
 */
function definitionOf(args: readonly unknown[]): Deno.TestDefinition {
  const parts = args.map((arg) => {
    if (typeof arg === "string") return { name: arg };
    return typeof arg === "function" ? { fn: arg } : arg;
  });
  return Object.assign({}, ...parts);
}

async function registerFiles(files: readonly string[]): Promise<void> {
  const timers = new FileTimers();
  globalThis.setTimeout = timers.recording(setTimeout);
  globalThis.setInterval = timers.recording(setInterval);
  const denoTest = Deno.test;
  for (const file of files) {
    const register = (test: Deno.TestDefinition) =>
      denoTest({
        ...test,
        name: `${file}: ${test.name}`,
        fn(context) {
          timers.onTestStart(file);
          return test.fn(context);
        },
      });
    const test = new Proxy(denoTest, {
      apply: (_test, _self, args) => register(definitionOf(args)),
    });
    Object.assign(Deno, { test });
    try {
      await import(pathToFileURL(file).href);
    } catch (error) {
      register({ name: "The file loads", fn: () => Promise.reject(error) });
    }
  }
}

await registerFiles(Deno.args);
