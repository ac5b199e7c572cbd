/**
 * Decodes and encodes messages by their schemas, in a child process without permissions. A worker
 * thread would not do: if V8 runs out of memory in it, the entire process ends.
 *
 * @module
 */

import type { CodecRequest } from "../../server/schemas/mod.ts";
import { readLines } from "../../world/mod.ts";
import { ownExecutable, readTextOrNull } from "../../world/real/mod.ts";
import { SANDBOX_COMMAND } from "./mod.ts";

/** Time limits in milliseconds. From source, the first start may download the libraries. */
const START_MS_MAX = 60_000;
const CONVERSION_MS_MAX = 5000;
const IDLE_MS_MAX = 60_000;
/**
 * Maximum private memory of the process, in KiB, and the interval of its check, in milliseconds.
 */
const MEMORY_KIB_MAX = 256 * 1024;
const CHECK_MS = 10;
/** Maximum size of a response, in bytes. */
const RESPONSE_BYTES_MAX = 16 * 1024 * 1024;

interface Child {
  readonly process: Deno.ChildProcess;
  readonly input: WritableStreamDefaultWriter<Uint8Array>;
  readonly lines: AsyncGenerator<Uint8Array>;
}

/**
 * Owns the child process. It starts on demand, and ends when it is idle, exceeds a limit, or the
 * node exits.
 */
export class SchemaSandbox {
  #child: Child | null = null;
  #idleTimer: ReturnType<typeof setTimeout> | undefined;

  /** See `SchemaWorld.convert`. */
  readonly convert = async (request: CodecRequest): Promise<unknown> => {
    clearTimeout(this.#idleTimer);
    try {
      const child = this.#child ?? await this.#start();
      // If the process has ended, the read reports it.
      child.input.write(new TextEncoder().encode(`${JSON.stringify(request)}\n`)).catch(() => {});
      const response = JSON.parse(await readLine(child, CONVERSION_MS_MAX));
      this.#idleTimer = setTimeout(() => this.stop(), IDLE_MS_MAX);
      return response;
    } catch (error) {
      await this.stop();
      throw error;
    }
  };

  /** Ends the process, if it runs. */
  async stop(): Promise<void> {
    const child = this.#child;
    this.#child = null;
    clearTimeout(this.#idleTimer);
    if (child === null) return;
    const { input, lines, process } = child;
    await Promise.allSettled([
      Promise.try(() => process.kill("SIGKILL")),
      input.abort(),
      lines.return(null),
      process.status,
    ]);
  }

  async #start(): Promise<Child> {
    const isSource = import.meta.url.endsWith(".ts");
    const entry = isSource
      ? [import.meta.resolve("../../main.ts")]
      : ["--no-config", "--no-lock", "--no-remote", "--no-npm", Deno.mainModule];
    const runtime = Deno.build.standalone
      ? []
      : ["run", "-qA", "--v8-flags=--max-old-space-size=128,--max-semi-space-size=4", ...entry];
    const process = new Deno.Command(ownExecutable(), {
      args: [...runtime, SANDBOX_COMMAND],
      env: { DENO_NO_PROMPT: "1" },
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
    }).spawn();
    const child = {
      process,
      input: process.stdin.getWriter(),
      lines: readLines(process.stdout, { lengthBytesMax: RESPONSE_BYTES_MAX }),
    };
    this.#child = child;
    process.status.then(() => this.#child === child ? this.stop() : undefined);
    await readLine(child, START_MS_MAX).catch((error) => {
      throw new Error(
        `the sandbox did not start (${error.message}): run walrus ${SANDBOX_COMMAND} on the node's host to see why`,
      );
    });
    return child;
  }
}

/**
 * Waits for a line from the child process, and fails if the child exceeds its memory or `limitMs`.
 * It measures the time by counting timer ticks, not by the clock, so that a stall of the node
 * itself isn't blamed on the child.
 */
async function readLine({ lines, process }: Child, limitMs: number): Promise<string> {
  const { promise: exceeded, reject } = Promise.withResolvers<never>();
  let leftMs = limitMs;
  const timer = setInterval(() => {
    const [, kib = 0] =
      /RssAnon:\s*(\d+)/.exec(readTextOrNull(`/proc/${process.pid}/status`) ?? "") ?? [];
    if (Number(kib) > MEMORY_KIB_MAX) {
      reject(new Error(`it needs more than ${MEMORY_KIB_MAX / 1024} MiB of memory`));
    }
    leftMs -= CHECK_MS;
    if (leftMs <= 0) reject(new Error(`it takes more than ${limitMs} ms`));
  }, CHECK_MS);
  const { done, value } = await Promise.race([lines.next(), exceeded]).finally(() =>
    clearInterval(timer)
  );
  if (done) throw new Error("the process has crashed or run out of memory");
  return new TextDecoder().decode(value);
}
