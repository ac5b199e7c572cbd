/**
 * The `World` of one simulated process. The process can be killed (none of its code runs again) or
 * paused (its events are delayed, as with SIGSTOP), and its clock can drift.
 *
 * A node's code can't be stopped from outside, so every event that could wake it passes through a
 * gate: timers, and network and disk completions.
 *
 * @module
 */

import {
  type Address,
  type Clock,
  type Connection,
  type ConnectOptions,
  type Disk,
  type DiskError,
  type DiskFile,
  type DiskRange,
  type DiskRead,
  type DiskWrite,
  type Listener,
  type Network,
  type ObjectStore,
  type OpenOptions,
  Scheduler,
  type Timer,
} from "../../world/mod.ts";
import type { SimClock } from "./world/mod.ts";

/** Called with a process's outgoing bytes. Returns the bytes to send. `remote` is `host:port`. */
export type Tap = (remote: string, bytes: Uint8Array) => Uint8Array;

/** Interval at which a busy process polls its client connections, in milliseconds. */
const TURN_MS = 5;

/** Delivers, delays or drops the events of one process. */
export class Gate {
  readonly #clock: SimClock;
  #isDead = false;
  #isPaused = false;
  #held: (() => void)[] = [];
  /** The events for the next event loop turn. */
  #arrived: (() => void)[] = [];

  constructor(clock: SimClock) {
    this.#clock = clock;
  }

  get isDead(): boolean {
    return this.#isDead;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Drops all events from now on. */
  kill(): void {
    this.#isDead = true;
    this.#held = [];
  }

  pause(): void {
    this.#isPaused = true;
  }

  /** Delivers the delayed events in order. */
  resume(): void {
    this.#isPaused = false;
    for (const event of this.#held.splice(0)) this.#clock.soon(() => this.pass(event));
  }

  pass(event: () => void): void {
    if (this.#isDead) return;
    if (this.#isPaused) this.#held.push(event);
    else event();
  }

  /**
   * Delivers an event in one batch with others, before any microtask runs, as a busy event loop
   * does.
   */
  passInTurn(event: () => void): void {
    if (this.#arrived.push(event) > 1) return;
    const handleAll = () => {
      for (const arrived of this.#arrived.splice(0)) arrived();
    };
    this.#clock.after(TURN_MS, () => this.pass(handleAll));
  }

  /** Passes a promise through the gate. The result never settles if the process is dead. */
  guard<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      promise.then(
        (value) => this.pass(() => resolve(value)),
        (error) => this.pass(() => reject(error)),
      );
    });
  }
}

/** A timer on the process's local clock. */
interface OwnTimer {
  readonly atMs: number;
  readonly task: () => void;
  isCancelled: boolean;
  base: Timer | null;
}

/** Each call to `nowMs()` advances the clock by at least 1 to 16 times this, in milliseconds. */
const POLL_MS = 1e-4;

/**
 * A gated clock that runs `rate` times as fast as simulated time. Simulated time doesn't advance
 * while an event runs, but this clock advances slightly, so that two reads return different times,
 * as on a real host. A timer can fire early by the same amount.
 */
export class ProcessClock implements Clock {
  /** A machine replaces it with the scheduler of its build. */
  scheduler: Scheduler = new Scheduler(this);
  readonly #base: SimClock;
  readonly #gate: Gate;
  readonly #usual: { rate: number; startMs: number };
  #rate: number;
  /** The time of the last rate change, by this clock and in simulated time. */
  #changed: { ownMs: number; baseMs: number };
  #seenMs = 0;
  #looks = 0;
  /** Wall-clock skew, in milliseconds. */
  dateErrorMs = 0;
  /** All pending timers with a delay. */
  readonly #timers: Set<OwnTimer> = new Set();

  constructor(base: SimClock, gate: Gate, rate: number) {
    this.#base = base;
    this.#gate = gate;
    this.#rate = rate;
    this.#usual = { rate, startMs: base.nowMs() };
    this.#changed = { ownMs: 0, baseMs: base.nowMs() };
  }

  /** The time that changes of the rate have cost this clock, in milliseconds. */
  get lostMs(): number {
    const { ownMs, baseMs } = this.#changed;
    const { rate, startMs } = this.#usual;
    const nowMs = this.#base.nowMs();
    return (nowMs - startMs) * rate - ownMs - (nowMs - baseMs) * this.#rate;
  }

  /** Changes the clock's rate, including for pending timers. */
  setRate(rate: number): void {
    if (rate === this.#rate) return;
    const ownMs = this.nowMs();
    this.#changed = { ownMs, baseMs: this.#base.nowMs() };
    this.#rate = rate;
    for (const timer of this.#timers) {
      timer.base!.cancel();
      this.#start(timer, Math.max(0, timer.atMs - ownMs));
    }
  }

  nowMs(): number {
    const { ownMs, baseMs } = this.#changed;
    const nowMs = ownMs + (this.#base.nowMs() - baseMs) * this.#rate;
    this.#looks = 5 * this.#looks + 3 & 15;
    this.#seenMs = Math.max(nowMs, this.#seenMs + POLL_MS * (1 + this.#looks));
    return this.#seenMs;
  }

  wallMs(): number {
    return this.#base.wallMs() + this.dateErrorMs;
  }

  after(delayMs: number, task: () => void): Timer {
    if (this.#gate.isDead) return { cancel: () => {} };
    const timer = { atMs: this.nowMs() + delayMs, task, isCancelled: false, base: null };
    if (delayMs > 0) this.#timers.add(timer);
    this.#start(timer, delayMs);
    return { cancel: () => this.#cancel(timer) };
  }

  #start(timer: OwnTimer, delayMs: number): void {
    timer.base = this.#base.after(delayMs / this.#rate, () => {
      this.#timers.delete(timer);
      this.#gate.pass(() => timer.isCancelled || timer.task());
    });
  }

  #cancel(timer: OwnTimer): void {
    timer.isCancelled = true;
    timer.base!.cancel();
    this.#timers.delete(timer);
  }

  soon(task: () => void): void {
    this.after(0, task);
  }
}

/** A host's gated network. All outgoing bytes pass through `tap`. */
export class ProcessNetwork implements Network {
  /** Claims encryption, so that nodes send their frames unprotected and `tap` can modify them. */
  readonly isEncrypted = true;
  readonly #base: Network;
  readonly #gate: Gate;
  readonly #tap: Tap;
  readonly #busyPort: number | null;

  /**
   * @param options.busyPort Connections to this port behave as on a real node: one event loop turn
   * handles the input of all of them, and some use the promise-free API.
   */
  constructor(
    base: Network,
    gate: Gate,
    { tap, busyPort }: { tap: Tap; busyPort: number | null },
  ) {
    this.#base = base;
    this.#gate = gate;
    this.#tap = tap;
    this.#busyPort = busyPort;
  }

  async listen(address: Address): Promise<Listener> {
    const listener = await this.#gate.guard(this.#base.listen(address));
    const isBusy = address.port === this.#busyPort;
    return {
      address: listener.address,
      accept: () =>
        this.#gate.guard(
          listener.accept().then((connection) => connection && this.#wrap(connection, isBusy)),
        ),
      close: () => this.#gate.isDead || listener.close(),
    };
  }

  connect(address: Address, options: ConnectOptions): Promise<Connection> {
    if (this.#gate.isDead) return new Promise(() => {});
    return this.#gate.guard(
      this.#base.connect(address, options).then((connection) => this.#wrap(connection, false)),
    );
  }

  /**
   * Closes a new connection if its process has died meanwhile, as the operating system would do.
   */
  #wrap(connection: Connection, isBusy: boolean): Connection {
    const gate = this.#gate;
    if (gate.isDead) connection.close();
    const receive = (
      into: Uint8Array,
      onReceived: (count: number | null) => void,
      onBroken: (error: unknown) => void,
    ) => {
      if (gate.isDead) return;
      const pass = (event: () => void) => isBusy ? gate.passInTurn(event) : gate.pass(event);
      connection.read(into).then(
        (count) => pass(() => onReceived(count)),
        (error) => pass(() => onBroken(error)),
      );
    };
    const direct = isBusy ? connection.direct ?? null : null;
    return {
      remote: connection.remote,
      direct: direct && {
        receive: (into, onReceived) => receive(into, onReceived, () => onReceived(null)),
        // The tap doesn't modify responses to clients.
        send: (bytes) => {
          if (gate.isDead) return 0;
          const sent = direct.send(bytes);
          this.#tap(connection.remote, bytes.subarray(0, sent));
          return sent;
        },
      },
      read: (into) => new Promise((resolve, reject) => receive(into, resolve, reject)),
      write: (bytes) => {
        if (gate.isDead) return new Promise(() => {});
        const leaving = this.#tap(connection.remote, bytes);
        // The tap may have killed the process.
        return gate.isDead ? new Promise(() => {}) : gate.guard(connection.write(leaving));
      },
      closeWrite: () => gate.isDead || connection.closeWrite?.(),
      close: () => gate.isDead || connection.close(),
    };
  }
}

/** A gated bucket. Requests that a process sent before it died still arrive. */
export function processStore(base: ObjectStore, gate: Gate): ObjectStore {
  const gated =
    <Args extends unknown[], T>(call: (...args: Args) => Promise<T>) =>
    (...args: Args): Promise<T> => gate.isDead ? new Promise(() => {}) : gate.guard(call(...args));
  return {
    url: base.url,
    put: gated(base.put),
    get: gated(base.get),
    head: gated(base.head),
    list: gated(base.list),
    prefixes: gated(base.prefixes),
    delete: gated(base.delete),
    copy: gated(base.copy),
    nowMs: gated(base.nowMs),
    deleteMany: gated(base.deleteMany),
  };
}

/** A gated disk. `onChange` is called before each change. */
export class ProcessDisk implements Disk {
  readonly backend = "simulated";
  readonly reason: string;
  readonly #base: Disk;
  readonly #gate: Gate;
  readonly #onChange: (call: string) => void;

  constructor(base: Disk, gate: Gate, onChange: (call: string) => void) {
    this.#base = base;
    this.#gate = gate;
    this.#onChange = onChange;
    this.reason = base.reason;
  }

  get lost(): Promise<DiskError> {
    return this.#gate.guard(this.#base.lost);
  }
  newBuffer(lengthBytes: number): Uint8Array {
    return this.#base.newBuffer(lengthBytes);
  }
  list(): Promise<{ name: string; sizeBytes: number }[]> {
    return this.#gate.guard(this.#base.list());
  }
  open(name: string, options: OpenOptions): Promise<DiskFile> {
    return this.#gate.guard(this.#base.open(name, options));
  }
  allocate(file: DiskFile, sizeBytes: number, tail?: Uint8Array): Promise<void> {
    this.#onChange("allocate");
    return this.#gate.guard(this.#base.allocate(file, sizeBytes, tail));
  }
  punchHole(range: DiskRange): Promise<boolean> {
    this.#onChange("punchHole");
    return this.#gate.guard(this.#base.punchHole(range));
  }
  fillHole(range: DiskRange): Promise<void> {
    this.#onChange("fillHole");
    return this.#gate.guard(this.#base.fillHole(range));
  }
  closeFile(file: DiskFile): Promise<void> {
    return this.#gate.guard(this.#base.closeFile(file));
  }
  remove(name: string): Promise<void> {
    this.#onChange("remove");
    return this.#gate.guard(this.#base.remove(name));
  }
  commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    this.#onChange("commit");
    return this.#gate.guard(this.#base.commit(writes, syncs));
  }
  write(writes: readonly DiskWrite[]): Promise<void> {
    this.#onChange("write");
    return this.#gate.guard(this.#base.write(writes));
  }
  writeCached(write: DiskWrite): Promise<void> {
    return this.#gate.guard(this.#base.writeCached(write));
  }
  writeNow(write: DiskWrite): void {
    this.#base.writeNow(write);
  }
  sync(files: readonly DiskFile[]): Promise<void> {
    return this.#gate.guard(this.#base.sync(files));
  }
  reload(files: readonly DiskFile[]): Promise<void> {
    return this.#gate.guard(this.#base.reload(files));
  }
  read(reads: readonly DiskRead[]): Promise<void> {
    return this.#gate.guard(this.#base.read(reads));
  }
  readSmall(name: string): Promise<Uint8Array | null> {
    return this.#gate.guard(this.#base.readSmall(name));
  }
  writeSmall(name: string, bytes: Uint8Array): Promise<void> {
    this.#onChange("writeSmall");
    return this.#gate.guard(this.#base.writeSmall(name, bytes));
  }
  close(): Promise<void> {
    return this.#gate.guard(this.#base.close());
  }
}
