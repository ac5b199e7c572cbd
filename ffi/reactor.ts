/**
 * Waits for many descriptors with one call into the shim per turn of the event loop, in place of one or more of the
 * runtime's operations for each of them.
 *
 * While there is traffic, a turn is an immediate: it asks which descriptors are ready, and calls their handlers. It may
 * block for up to a millisecond, so a busy process doesn't pay for going to sleep in the runtime and waking up. This is
 * safe for all others in the process:
 *
 * - Timers are late by that millisecond at most.
 * - What the runtime waits for (its own sockets, signals, child processes, calls on its threads) ends the wait, since the
 *   runtime's epoll set is watched, too. The reactor only asks whether that is ready, and never takes events from it.
 * - While there is always an immediate, the runtime looks at its epoll set only once in 61 rounds (`event_interval` of
 *   tokio). So when something there is ready, the next turn is not an immediate. It begins with a byte on a socket of the
 *   runtime, the bell, which the runtime finds only when it looks.
 * - The same is done when a thread of the runtime has a result. The runtime may see that at a look, and still handle it
 *   only after 31 rounds (`global_queue_interval`): so the eventfd that announces it is watched by itself, too.
 *
 * After a few milliseconds without an event the reactor sleeps. Then a thread of the shim rings the bell.
 *
 * @module
 */

import { Socket } from "node:net";
import { assert, type Clock, Scheduler } from "../world/mod.ts";
import { LongSends } from "./long_sends.ts";
import { errnoName } from "./shim.ts";

/** A turn that has nothing else to do blocks for so long, milliseconds. */
const WAIT_MS = 1;
/** After so long without an event the reactor sleeps, milliseconds. */
const QUIET_MS = 2;
/** The shim returns at most so many events at once (EVENTS_MAX). */
const EVENTS_MAX = 256;
/** Stand for the runtime's epoll set, and for the eventfd with which the runtime's threads report results. */
const RUNTIME = 0xffffffff;
const RUNTIME_THREADS = 0xfffffffe;
/**
 * ⛔ The runtime reads again after a full buffer. Only when it finds nothing, it looks at its epoll set before it hears the
 * bell again. With a longer buffer, it would take the next byte without a look.
 */
const WAKEUP_BYTES = 1;

/** Bits of the events that handlers get: `epoll_event.events`. */
export const READABLE = 0x1;
export const WRITABLE = 0x4;
/** All that can happen at a socket. The last one: the other side sends no more. */
export const SOCKET_EVENTS: number = READABLE | WRITABLE | 0x2000;

const SYMBOLS = {
  walrus_reactor_open: { parameters: ["buffer"], result: "pointer" },
  walrus_reactor_close: { parameters: ["pointer"], result: "void" },
  walrus_reactor_watch_runtime: { parameters: ["pointer", "i32", "i32"], result: "i32" },
  walrus_reactor_add: { parameters: ["pointer", "i32", "u32", "u32"], result: "i32" },
  walrus_reactor_remove: { parameters: ["pointer", "i32"], result: "i32" },
  walrus_reactor_wait: { parameters: ["pointer", "buffer", "i32"], result: "i32" },
  walrus_reactor_ring: { parameters: ["pointer"], result: "void" },
  walrus_reactor_sleep: { parameters: ["pointer"], result: "void" },
  walrus_reactor_wake: { parameters: ["pointer"], result: "void" },
  walrus_listen: { parameters: ["buffer", "buffer", "i32"], result: "i32" },
  walrus_find: {
    parameters: ["buffer", "i32", "buffer", "i32"],
    result: "i32",
    nonblocking: true,
  },
  walrus_connect: { parameters: ["buffer", "buffer", "i32"], result: "i32" },
  walrus_socket_error: { parameters: ["i32"], result: "i32" },
  walrus_accept: { parameters: ["i32", "buffer"], result: "i32" },
  walrus_receive: { parameters: ["i32", "buffer", "u32"], result: "i32" },
  walrus_send: { parameters: ["i32", "buffer", "u32"], result: "i32" },
  walrus_send_parts: { parameters: ["i32", "buffer", "u32", "i32"], result: "i32" },
  walrus_unsent: { parameters: ["i32"], result: "i32" },
  walrus_close: { parameters: ["i32"], result: "void" },
  walrus_has_packet_mac: { parameters: [], result: "i32" },
  walrus_packet_mac: { parameters: ["buffer", "buffer", "u32", "u32", "buffer"], result: "void" },
} as const satisfies Deno.ForeignLibraryInterface;

type Library = Deno.DynamicLibrary<typeof SYMBOLS>;

/**
 * Called when something has changed at a descriptor, with all that is ready there. It may also be called without a
 * reason, after a change that concerned an earlier descriptor.
 */
export type ReadyHandler = (events: number) => void;

/** One per process, since it belongs to the event loop. */
export class Reactor {
  /** The scheduler of the event loop. Its turns are those of the reactor. */
  readonly scheduler: Scheduler = new Scheduler({
    nowMs: () => this.#clock.nowMs(),
    after: (delayMs, task) => this.#clock.after(delayMs, task),
    soon: (task) => this.soon(task),
  });
  readonly longSends: LongSends;
  readonly #clock: Clock;
  readonly #library: Library;
  readonly #pointer: Deno.PointerValue;
  readonly #bell: Socket;
  readonly #knowsRuntime: boolean;
  /** By slot. `null`: a free slot. */
  readonly #handlers: (ReadyHandler | null)[] = [];
  readonly #freeSlots: number[] = [];
  readonly #ready = new Uint32Array(2 * EVENTS_MAX);
  #tasks: (() => void)[] = [];
  #calls: (() => void)[] = [];
  /** What starts the next turn. */
  #next: "immediate" | "bell" | "event" = "event";
  /** When a turn last had something to do. */
  #busyMs = 0;
  #wakeupMs = 0;
  /** The runtime has something to do that it finds only when it looks. */
  #mustPoll = false;
  /** Since the last turn. The eventfd of the runtime's threads is reported then, whether or not there is a result. */
  #hasWoken = false;
  #turns = 0;
  #isClosed = false;

  /**
   * Opens a reactor with the shim at `path`. `clock` is the machine's.
   *
   * @throws if the shim has none, or the system refuses it.
   */
  static open(path: string, clock: Clock): Reactor {
    const library = Deno.dlopen(path, SYMBOLS);
    const result = new Int32Array(1);
    const pointer = library.symbols.walrus_reactor_open(result);
    if (pointer !== null) return new Reactor(clock, library, { pointer, bell: result[0]! });
    library.close();
    throw new Error(`the reactor can't be opened: ${errnoName(result[0]!)}`);
  }

  private constructor(
    clock: Clock,
    library: Library,
    { pointer, bell }: { pointer: Deno.PointerValue; bell: number },
  ) {
    this.#clock = clock;
    this.#library = library;
    this.#pointer = pointer;
    this.longSends = new LongSends(clock, library.symbols.walrus_unsent);
    const onread = {
      buffer: new Uint8Array(WAKEUP_BYTES),
      callback: () => {
        this.#onWakeup();
        return true;
      },
    };
    this.#bell = new Socket({ fd: bell, readable: true, writable: true, onread });
    this.#bell.resume();
    const runtime = epollWith(bell);
    this.#knowsRuntime = runtime !== null &&
      library.symbols.walrus_reactor_watch_runtime(pointer, runtime.set, runtime.threads) === 0;
    library.symbols.walrus_reactor_sleep(pointer);
  }

  /** Number of turns so far. */
  get turns(): number {
    return this.#turns;
  }

  /** The shim's calls on sockets. */
  get sockets(): Library["symbols"] {
    return this.#library.symbols;
  }

  /**
   * Calls `onReady` whenever one of the events happens at the descriptor, and once if it is there now. It may be anything
   * that epoll takes: a socket, an eventfd (it need not be read), a ring of io_uring. Returns a function that ends this:
   * call it before the descriptor is closed.
   *
   * @throws if the system refuses it.
   */
  watch(fd: number, onReady: ReadyHandler, events: number = READABLE): () => void {
    assert(!this.#isClosed, "the reactor is open while it is used");
    const slot = this.#freeSlots.pop() ?? this.#handlers.length;
    const error = this.#library.symbols.walrus_reactor_add(this.#pointer, fd, slot, events);
    if (error < 0) {
      this.#freeSlots.push(slot);
      throw new Error(`a descriptor can't be watched: ${errnoName(-error)}`);
    }
    this.#handlers[slot] = onReady;
    return () => {
      if (this.#handlers[slot] !== onReady) return;
      this.#handlers[slot] = null;
      this.#freeSlots.push(slot);
      if (!this.#isClosed) this.#library.symbols.walrus_reactor_remove(this.#pointer, fd);
    };
  }

  /** Runs `task` once, after the I/O that is waiting has been handled. */
  soon(task: () => void): void {
    this.#tasks.push(task);
    this.#wake();
  }

  /** Calls `handle` in the next turn, together with the handlers of what is ready then. */
  nextTurn(handle: () => void): void {
    this.#calls.push(handle);
    this.#wake();
  }

  /** Close all that uses it before. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#bell.destroy();
    this.#library.symbols.walrus_reactor_close(this.#pointer);
  }

  #wake(): void {
    if (this.#next !== "event" || this.#isClosed) return;
    this.#watchAgain();
    this.#next = "immediate";
    this.#clock.soon(this.#turn);
  }

  #onWakeup(): void {
    if (this.#isClosed || this.#next === "immediate") return; // it rang while the reactor was woken otherwise
    if (this.#next === "event") this.#watchAgain();
    this.#next = "immediate"; // a handler that calls `soon` must not start another one
    this.#run({ isWakeupPending: true });
  }

  #watchAgain(): void {
    this.#library.symbols.walrus_reactor_wake(this.#pointer);
    this.#hasWoken = true;
  }

  readonly #turn = (): void => this.#run({ isWakeupPending: false });

  /** `isWakeupPending`: the runtime is reading from the bell. */
  #run({ isWakeupPending }: { isWakeupPending: boolean }): void {
    if (this.#isClosed) return;
    this.#turns++;
    const tasks = this.#tasks;
    const calls = this.#calls;
    const isIdle = tasks.length === 0 && calls.length === 0;
    const { walrus_reactor_wait: wait, walrus_reactor_ring: ring } = this.#library.symbols;
    const count = wait(this.#pointer, this.#ready, isIdle && !isWakeupPending ? WAIT_MS : 0);
    assert(count >= 0, "an open reactor can wait");
    if (!isIdle) {
      this.#tasks = [];
      this.#calls = [];
    }
    let events = 0;
    for (let at = 0; at < 2 * count; at += 2) {
      const slot = this.#ready[at]!;
      if (slot === RUNTIME) this.#mustPoll = true;
      else if (slot === RUNTIME_THREADS) this.#mustPoll ||= !this.#hasWoken;
      else {
        events++;
        this.#handlers[slot]?.(this.#ready[at + 1]!);
      }
    }
    this.#hasWoken = false;
    if (!isIdle) {
      for (const call of calls) call();
      // Each after the promises that this turn has resolved.
      for (const task of tasks) this.#clock.soon(task);
    }
    const nowMs = this.#clock.nowMs();
    if (!isIdle || events > 0) this.#busyMs = nowMs;
    else if (nowMs - this.#busyMs > QUIET_MS && this.#tasks.length + this.#calls.length === 0) {
      this.#next = "event";
      this.#mustPoll = false;
      return this.#library.symbols.walrus_reactor_sleep(this.#pointer);
    }
    // Without the runtime's epoll set, the runtime must look at it regularly.
    if (!this.#knowsRuntime && nowMs - this.#wakeupMs > WAIT_MS) this.#mustPoll = true;
    if (this.#mustPoll && !isWakeupPending) {
      this.#next = "bell";
      this.#mustPoll = false;
      this.#wakeupMs = nowMs;
      return ring(this.#pointer);
    }
    this.#next = "immediate";
    this.#clock.soon(this.#turn);
  }
}

/**
 * The runtime's epoll set: the one that has the bell in it. Workers have others. `threads` is its eventfd, or -1. Returns
 * `null` if it isn't found.
 */
function epollWith(bell: number): { set: number; threads: number } | null {
  try {
    for (const { name } of Deno.readDirSync("/proc/self/fd")) {
      if (!linkOf(name).includes("eventpoll")) continue;
      const info = Deno.readTextFileSync(`/proc/self/fdinfo/${name}`);
      const watched = [...info.matchAll(/^tfd:\s*(\d+)\s/gm)].map((match) => match[1]!);
      if (!watched.includes(`${bell}`)) continue;
      const threads = watched.find((fd) => linkOf(fd).includes("eventfd")) ?? -1;
      return { set: Number(name), threads: Number(threads) };
    }
  } catch {
    // There is no /proc, or it may not be read.
  }
  return null;
}

/** What the descriptor is. Empty if it is closed by now. */
function linkOf(fd: string): string {
  try {
    return Deno.readLinkSync(`/proc/self/fd/${fd}`);
  } catch {
    return "";
  }
}
