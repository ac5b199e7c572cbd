/**
 * Ctrl-C handling for long-running commands.
 *
 * @module
 */

import type { Interruptible } from "./parts.ts";
import { untilAborted } from "../../world/mod.ts";

const SIGNALS: readonly Deno.Signal[] = ["SIGINT", "SIGTERM"];

/**
 * Runs `action`. The first SIGINT, SIGTERM or SIGHUP aborts `action`, and the second terminates
 * the process. Pressing `key` also aborts `action`, if standard input and output are both
 * terminals.
 */
export async function interruptibleBySignals<T>(
  action: Interruptible<T>,
  { key }: { key?: string } = {},
): Promise<T> {
  const controller = new AbortController();
  const signals = Deno.build.os === "windows" ? SIGNALS.slice(0, 1) : [...SIGNALS, ...hangUp()];
  const removeListeners = () =>
    signals.forEach((signal) => Deno.removeSignalListener(signal, stop));
  const stop = () => {
    controller.abort();
    removeListeners();
  };
  for (const signal of signals) Deno.addSignalListener(signal, stop);
  // Don't read keys if the output is redirected. In a background job (`watch --json > rates &`)
  // that would suspend the process, and with a pager the keys belong to the pager.
  const readsKeys = key !== undefined && Deno.stdin.isTerminal() && Deno.stdout.isTerminal();
  if (readsKeys) watchKey(key, () => controller.abort()).catch(() => {});
  try {
    return await action(controller.signal);
  } finally {
    if (readsKeys) Deno.stdin.setRaw(false);
    if (!controller.signal.aborted) removeListeners();
  }
}

/** Returns SIGHUP, unless the process may be ignoring it: a listener would undo `nohup`. */
function hangUp(): Deno.Signal[] {
  try {
    const [, mask] = /^SigIgn:\s*(\w+)/m.exec(Deno.readTextFileSync("/proc/self/status"))!;
    return BigInt(`0x${mask}`) & 1n ? [] : ["SIGHUP"];
  } catch {
    return [];
  }
}

/**
 * Calls `onKey` whenever `key` is pressed, without waiting for Enter. Ctrl-C still raises a signal.
 */
async function watchKey(key: string, onKey: () => void): Promise<void> {
  Deno.stdin.setRaw(true, { cbreak: Deno.build.os !== "windows" });
  for await (const keys of Deno.stdin.readable) {
    if (new TextDecoder().decode(keys).includes(key)) onKey();
  }
}

/** Waits for `delayMs`, or until the signal aborts. */
export async function pause(delayMs: number, signal: AbortSignal): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, delayMs);
  await untilAborted([signal], promise);
  clearTimeout(timer);
}
