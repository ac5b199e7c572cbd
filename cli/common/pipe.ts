/**
 * Finds out whether the reader of standard output has read what was written. A write to a pipe
 * succeeds as soon as the bytes are in its buffer, which the reader may then close.
 *
 * @module
 */

import { fstatSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Backoff } from "../../world/backoff.ts";
import { openLibc } from "../../world/real/mod.ts";

const STDOUT = 1;
/** Linux's request for the number of unread bytes, and the event of a pipe without a reader. */
const FIONREAD = 0x541b;
const POLLERR = 8;
const BACKOFF: Readonly<Backoff> = new Backoff({ minMs: 1, maxMs: 20 });

/** The state of a pipe. Both can be true: the reader has closed it after the last byte. */
export interface PipeState {
  readonly isRead: boolean;
  readonly isClosed: boolean;
}

/**
 * Returns a function that waits until the pipe is empty or closed, or until its signal aborts.
 * Returns `null` if standard output is no pipe, or the system is not Linux with glibc.
 */
export function watchOutputPipe(): ((signal: AbortSignal) => Promise<PipeState>) | null {
  const libc = !fstatSync(STDOUT).isFIFO() ? null : openLibc({
    ioctl: { parameters: ["i32", "u32", "buffer"], result: "i32" },
    poll: { parameters: ["buffer", "u32", "i32"], result: "i32" },
  });
  if (libc === null) return null;
  return async (signal) => {
    // The first pause lets a reader such as `head` exit, after it has read more than it needs.
    for (let checks = 1;; checks++) {
      await setTimeout(BACKOFF.ceilingMs(checks));
      const pollfd = Int32Array.of(STDOUT, 0); // The upper half of the second word is `revents`.
      const unreadBytes = new Int32Array(1);
      libc.symbols.poll(pollfd, 1, 0);
      libc.symbols.ioctl(STDOUT, FIONREAD, unreadBytes);
      const state = { isRead: unreadBytes[0] === 0, isClosed: (pollfd[1]! >> 16 & POLLERR) !== 0 };
      if (state.isRead || state.isClosed || signal.aborted) return state;
    }
  };
}
