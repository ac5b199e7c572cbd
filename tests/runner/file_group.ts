/**
 * Runs several test files in one isolate: `deno test -A tests/runner/file_group.ts -- FILE…`.
 *
 * By default, Deno starts an isolate for each file, and loads and compiles all of its imports again. That costs more
 * than most unit tests do. Sharing is safe, because modules have no mutable state.
 *
 * Each test is registered as `FILE: NAME`. `junit.ts` splits that name again.
 *
 * @module
 */

import { pathToFileURL } from "node:url";

const register = Deno.test;
/** The file of the test that started last. */
let runningFile: string | undefined;
/** The timers that the tests of {@link runningFile} have started. */
const timers: ReturnType<typeof setTimeout>[] = [];

function recordingTimers<T extends typeof setTimeout | typeof setInterval>(start: T): T {
  return new Proxy(start, {
    apply(target, self, args) {
      const timer = Reflect.apply(target, self, args);
      if (runningFile !== undefined) timers.push(timer);
      return timer;
    },
  });
}

/** Cancels the previous file's timers, as the end of its own isolate would. Many tests leave a log store open. */
function enterFile(file: string): void {
  if (file === runningFile) return;
  runningFile = file;
  for (const timer of timers.splice(0)) clearTimeout(timer);
}

function registerIn(file: string, test: Deno.TestDefinition): void {
  register({
    ...test,
    name: `${file}: ${test.name}`,
    fn(context) {
      enterFile(file);
      return test.fn(context);
    },
  });
}

/** Converts the arguments of `Deno.test()`, which are an optional name, options and function, to one definition. */
function definitionOf(args: readonly unknown[]): Deno.TestDefinition {
  const parts = args.map((arg) => {
    if (typeof arg === "string") return { name: arg };
    return typeof arg === "function" ? { fn: arg } : arg;
  });
  return Object.assign({}, ...parts);
}

globalThis.setTimeout = recordingTimers(setTimeout);
globalThis.setInterval = recordingTimers(setInterval);

for (const file of Deno.args) {
  const test = new Proxy(register, {
    apply: (_target, _self, args) => registerIn(file, definitionOf(args)),
  });
  Object.assign(Deno, { test });
  try {
    await import(pathToFileURL(file).href);
  } catch (error) {
    registerIn(file, { name: "The file loads", fn: () => Promise.reject(error) });
  }
}
