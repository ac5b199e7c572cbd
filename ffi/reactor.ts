/**
 * Polls many descriptors with one shim call per event loop turn, instead of one or more runtime
 * operations for each.
 *
 * While there is traffic, each turn runs as an immediate (`setImmediate`): it polls the descriptors
 * and calls their handlers. The poll may block for up to 1 ms, which saves a busy process the cost
 * of sleeping and waking in the runtime. This does not starve the rest of the process:
 *
 * - Timers are delayed by at most 1 ms.
 * - Runtime events (its sockets, signals, child processes and thread pool) end the wait, because
 *   the reactor also watches the runtime's epoll set. It only checks that set for readiness, and
 *   never consumes its events.
 * - While immediates are pending, the runtime polls its epoll set only every 61 ticks (tokio's
 *   `event_interval`). So when that set is ready, the reactor starts the next turn through the
 *   doorbell instead of an immediate. The doorbell is a socket that the runtime reads, so it must
 *   poll before the turn can run.
 * - The same applies when a runtime thread completes a call. The runtime may consume that event and
 *   still delay the result for 31 ticks (`global_queue_interval`), so the reactor also watches the
 *   completion eventfd directly.
 *
 * After a few idle milliseconds the reactor sleeps. A helper thread in the shim rings the doorbell
 * on the next event.
 *
 * @module
 */

import { Socket } from "node:net";
import { assert, type Clock, Scheduler } from "../world/mod.ts";
import { LargeSends } from "./large_sends.ts";
import { errnoName } from "./shim.ts";

/** Maximum time that an idle turn blocks, in milliseconds. */
const WAIT_MS = 1;
/** Idle time after which the reactor sleeps, in milliseconds. */
const QUIET_MS = 2;
/** Maximum number of events per wait (EVENTS_MAX in reactor.c). */
const EVENTS_MAX = 256;
/**
 * Slot numbers of the runtime's epoll set, and of the eventfd that its threads signal on
 * completion.
 */
const RUNTIME = 0xffffffff;
const RUNTIME_THREADS = 0xfffffffe;
/**
 * Size of the buffer into which Deno reads from the *doorbell*, a socket that we write to in order
 * to make Deno poll its own epoll set. It must be 1. After filling the buffer, Deno reads again and
 * gets EAGAIN, so it has to poll for the next byte. With a larger buffer, it would read the next
 * byte without polling.
 */
const WAKEUP_BYTES = 1;

/** Event bits that are passed to handlers (`epoll_event.events`). */
export const READABLE = 0x1;
export const WRITABLE = 0x4;
/** All socket events. 0x2000 is EPOLLRDHUP: the peer has stopped sending. */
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
  walrus_close_write: { parameters: ["i32"], result: "void" },
  walrus_close: { parameters: ["i32"], result: "void" },
} as const satisfies Deno.ForeignLibraryInterface;

type Library = Deno.DynamicLibrary<typeof SYMBOLS>;

/**
 * Called with the ready events when the state of a descriptor changes. Spurious calls are possible:
 * entries in the table of handlers are reused, so a late event of a descriptor that is no longer
 * watched can reach a new handler.
 */
export type ReadyHandler = (events: number) => void;

/**
 * Owns the epoll set and dispatches its events. A process has one reactor, which is tied to its
 * event loop.
 */
export class Reactor {
  /** The event loop's scheduler. It runs its tasks in the reactor's turns. */
  readonly scheduler: Scheduler = new Scheduler({
    nowMs: () => this.#clock.nowMs(),
    after: (delayMs, task) => this.#clock.after(delayMs, task),
    soon: (task) => this.soon(task),
    isQuiet: () => this.#callbackCount <= 1,
    lastTurnEndMs: () => this.#lastTurnEndMs,
  });
  readonly largeSends: LargeSends;
  readonly #clock: Clock;
  readonly #library: Library;
  readonly #pointer: Deno.PointerValue;
  readonly #bell: Socket;
  /** Whether the reactor watches the runtime's epoll set. */
  readonly knowsRuntime: boolean;
  /** Handlers by slot. `null` marks a free slot. */
  readonly #handlers: (ReadyHandler | null)[] = [];
  readonly #freeSlots: number[] = [];
  readonly #ready = new Uint32Array(2 * EVENTS_MAX);
  #tasks: (() => void)[] = [];
  #calls: (() => void)[] = [];
  /** The trigger of the next turn. */
  #next: "immediate" | "bell" | "event" = "event";
  /** Time of the last turn that did any work. */
  #busyMs = 0;
  #wakeupMs = 0;
  /** Whether the runtime has pending events, so that it must poll its epoll set. */
  #mustPoll = false;
  /**
   * Whether the reactor woke since the last turn. Waking always reports the runtime's eventfd,
   * maybe spuriously.
   */
  #hasWoken = false;
  #turns = 0;
  /** Number of event handlers and tasks in the last turn. */
  #callbackCount = 0;
  #lastTurnEndMs = 0;
  #isClosed = false;

  /**
   * Opens a reactor with the shim at `path`. `clock` must be the real clock.
   *
   * @throws if the shim lacks the reactor's symbols, or a system call fails.
   */
  static open(path: string, clock: Clock): Reactor {
    const library = Deno.dlopen(path, SYMBOLS);
    const result = new Int32Array(1);
    const pointer = library.symbols.walrus_reactor_open(result);
    if (pointer !== null) return new Reactor(clock, library, { pointer, bell: result[0]! });
    library.close();
    throw new Error(`failed to open the reactor: ${errnoName(result[0]!)}`);
  }

  private constructor(
    clock: Clock,
    library: Library,
    { pointer, bell }: { pointer: Deno.PointerValue; bell: number },
  ) {
    this.#clock = clock;
    this.#library = library;
    this.#pointer = pointer;
    this.largeSends = new LargeSends(clock, library.symbols.walrus_unsent);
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
    this.knowsRuntime = runtime !== null &&
      library.symbols.walrus_reactor_watch_runtime(pointer, runtime.set, runtime.threads) === 0;
    library.symbols.walrus_reactor_sleep(pointer);
  }

  /** Number of turns so far. */
  get turns(): number {
    return this.#turns;
  }

  /** The shim's socket functions. */
  get sockets(): Library["symbols"] {
    return this.#library.symbols;
  }

  /**
   * Calls `onReady` whenever one of `events` occurs on the descriptor, and once if it is already
   * ready. Any descriptor that epoll supports works: a socket, an eventfd (which need not be read)
   * or an io_uring. Returns a function that stops watching, which must be called before the
   * descriptor is closed.
   *
   * @throws if epoll rejects the descriptor.
   */
  watch(fd: number, onReady: ReadyHandler, events: number = READABLE): () => void {
    assert(!this.#isClosed, "the reactor must be open");
    const slot = this.#freeSlots.pop() ?? this.#handlers.length;
    const error = this.#library.symbols.walrus_reactor_add(this.#pointer, fd, slot, events);
    if (error < 0) {
      this.#freeSlots.push(slot);
      throw new Error(`failed to watch a descriptor: ${errnoName(-error)}`);
    }
    this.#handlers[slot] = onReady;
    return () => {
      if (this.#handlers[slot] !== onReady) return;
      this.#handlers[slot] = null;
      this.#freeSlots.push(slot);
      if (!this.#isClosed) this.#library.symbols.walrus_reactor_remove(this.#pointer, fd);
    };
  }

  /** Runs `task` once, after pending I/O has been handled. */
  soon(task: () => void): void {
    this.#tasks.push(task);
    this.#wake();
  }

  /** Calls `handle` in the next turn, after the handlers of the ready descriptors. */
  nextTurn(handle: () => void): void {
    this.#calls.push(handle);
    this.#wake();
  }

  /** Closes the reactor. Its users must be closed first. */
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
    if (this.#isClosed || this.#next === "immediate") return; // stale wakeup: the reactor is already running
    if (this.#next === "event") this.#watchAgain();
    this.#next = "immediate"; // keeps a handler that calls `soon` from scheduling a second turn
    this.#run({ isWakeupPending: true });
  }

  #watchAgain(): void {
    this.#library.symbols.walrus_reactor_wake(this.#pointer);
    this.#hasWoken = true;
  }

  readonly #turn = (): void => this.#run({ isWakeupPending: false });

  /** Runs one turn. `isWakeupPending` is true if it runs inside the doorbell's read callback. */
  #run({ isWakeupPending }: { isWakeupPending: boolean }): void {
    if (this.#isClosed) return;
    this.#turns++;
    const tasks = this.#tasks;
    const calls = this.#calls;
    const isIdle = tasks.length === 0 && calls.length === 0;
    const { walrus_reactor_wait: wait, walrus_reactor_ring: ring } = this.#library.symbols;
    const count = wait(this.#pointer, this.#ready, isIdle && !isWakeupPending ? WAIT_MS : 0);
    assert(count >= 0, "epoll_wait must succeed on an open reactor");
    if (!isIdle) {
      this.#lastTurnEndMs = this.#clock.nowMs();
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
    this.#callbackCount = events + calls.length + tasks.length + Number(this.#mustPoll);
    if (!isIdle) {
      for (const call of calls) call();
      // Each task runs after the microtasks of this turn.
      for (const task of tasks) this.#clock.soon(task);
    }
    const nowMs = this.#clock.nowMs();
    if (!isIdle || events > 0) this.#busyMs = nowMs;
    else if (nowMs - this.#busyMs > QUIET_MS && this.#tasks.length + this.#calls.length === 0) {
      this.#next = "event";
      this.#mustPoll = false;
      return this.#library.symbols.walrus_reactor_sleep(this.#pointer);
    }
    // If the runtime's epoll set was not found, make the runtime poll it periodically.
    if (!this.knowsRuntime && nowMs - this.#wakeupMs > WAIT_MS) this.#mustPoll = true;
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
 * Finds the descriptor of the epoll set that Deno uses for this thread, or returns `null`. Each
 * Worker has its own set, so this looks for the one that watches our socket `bell`. In the result,
 * `threads` is the eventfd through which Deno's thread pool wakes the event loop, or -1.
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
    // /proc is missing or not readable.
  }
  return null;
}

/** Returns the descriptor's link target in /proc, or an empty string if it has been closed. */
function linkOf(fd: string): string {
  try {
    return Deno.readLinkSync(`/proc/self/fd/${fd}`);
  } catch {
    return "";
  }
}
