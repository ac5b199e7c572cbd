/**
 * TCP through the shim and the reactor.
 *
 * @module
 */

import {
  type Address,
  assert,
  type Clock,
  type Connection,
  formatAddress,
  type Listener,
  type Network,
  NetworkError,
} from "../world/mod.ts";
import type { Reactor } from "./reactor.ts";
import { errnoName } from "./shim.ts";
import { errorFrom, NativeConnection, watchOrClose } from "./native_connection.ts";

const REMOTE_BYTES = 64;
/** Maximum number of a host's addresses to try. */
const ADDRESSES_MAX = 8;
/** The size of C's `sockaddr_storage`. */
const ADDRESS_BYTES = 128;
const decoder = new TextDecoder();
const encoder = new TextEncoder();

/** A {@link Network} that makes system calls through the shim instead of the runtime. */
export class NativeNetwork implements Network {
  readonly #reactor: Reactor;
  readonly #clock: Clock;
  readonly #keepAliveSeconds: number;

  /** @param options `keepAliveMs`: idle time after which the kernel sends TCP keepalive probes. */
  constructor(reactor: Reactor, { clock, keepAliveMs }: { clock: Clock; keepAliveMs: number }) {
    this.#reactor = reactor;
    this.#clock = clock;
    this.#keepAliveSeconds = Math.ceil(keepAliveMs / 1000);
  }

  // deno-lint-ignore require-await -- the interface requires failures to be rejections
  async listen(address: Address): Promise<Listener> {
    const port = Int32Array.of(address.port);
    const { sockets } = this.#reactor;
    const fd = sockets.walrus_listen(cString(address.host), port, this.#keepAliveSeconds);
    if (fd < 0) throw errorFrom(fd, `Can't listen on ${formatAddress(address)}`);
    return new NativeListener(this.#reactor, fd, { host: address.host, port: port[0]! });
  }

  async connect(address: Address, { timeoutMs }: { timeoutMs: number }): Promise<Connection> {
    const action = `Can't connect to ${formatAddress(address)}`;
    const deadlineMs = this.#clock.nowMs() + timeoutMs;
    const found = await this.#withTimeout(timeoutMs, this.#resolveHost(address));
    let result: number | "late" = found === "late" ? found : found.count;
    for (let index = 0; found !== "late" && index < found.count; index++) {
      const at = index * ADDRESS_BYTES;
      // Divide the timeout among the addresses. A stale DNS record must leave time to try the
      // others.
      const limitMs = (deadlineMs - this.#clock.nowMs()) / (found.count - index);
      const next = await this.#connectTo(found.addresses.subarray(at, at + ADDRESS_BYTES), limitMs);
      if (typeof next === "object") return next;
      // Report "connection refused" only if every address refuses.
      const isRefused = next !== "late" && errorFrom(next, action).code === "Refused";
      if (index === 0 || !isRefused) result = next;
    }
    if (result !== "late") throw errorFrom(result, action);
    throw new NetworkError("Timeout", `${action}: timed out after ${timeoutMs} ms.`);
  }

  async #withTimeout<T>(timeoutMs: number, work: Promise<T>): Promise<T | "late"> {
    const { promise: late, resolve: giveUp } = Promise.withResolvers<"late">();
    const timer = this.#clock.after(Math.max(0, timeoutMs), () => giveUp("late"));
    try {
      return await Promise.race([work, late]);
    } finally {
      timer.cancel();
    }
  }

  /**
   * Resolves a host name on a thread, because DNS may block. `count` is the number of addresses, or
   * an error < 0.
   */
  async #resolveHost(
    address: Address,
  ): Promise<{ host: Uint8Array; addresses: Uint8Array<ArrayBuffer>; count: number }> {
    const host = cString(address.host);
    const addresses = new Uint8Array(ADDRESSES_MAX * ADDRESS_BYTES);
    const { walrus_find: find } = this.#reactor.sockets;
    const count = await find(host, address.port, addresses, ADDRESSES_MAX);
    // Returning both buffers keeps them alive while the thread uses them, even after the caller has
    // timed out.
    return { host, addresses, count };
  }

  /** Returns the connection, a negative errno, or `"late"`. */
  async #connectTo(
    address: Uint8Array<ArrayBuffer>,
    timeoutMs: number,
  ): Promise<NativeConnection | number | "late"> {
    const { sockets } = this.#reactor;
    const remote = new Uint8Array(REMOTE_BYTES);
    const fd = sockets.walrus_connect(address, remote, this.#keepAliveSeconds);
    if (fd < 0) return fd;
    const { promise: settled, resolve } = Promise.withResolvers<void>();
    const unwatch = watchOrClose(this.#reactor, fd, () => resolve());
    const outcome = await this.#withTimeout(timeoutMs, settled);
    unwatch();
    const error = outcome === "late" ? 0 : sockets.walrus_socket_error(fd);
    if (outcome !== "late" && error === 0) {
      return new NativeConnection(this.#reactor, fd, textOf(remote));
    }
    sockets.walrus_close(fd);
    return outcome ?? error;
  }
}

class NativeListener implements Listener {
  readonly address: Address;
  readonly #reactor: Reactor;
  readonly #unwatch: () => void;
  readonly #remote = new Uint8Array(REMOTE_BYTES);
  #fd: number;
  #wake: (() => void) | null = null;
  /** False if no connection has arrived since the last accept. */
  #isReady = true;

  constructor(reactor: Reactor, fd: number, address: Address) {
    this.#reactor = reactor;
    this.#fd = fd;
    this.address = address;
    this.#unwatch = watchOrClose(reactor, fd, () => {
      this.#isReady = true;
      this.#wake?.();
    });
  }

  async accept(): Promise<Connection | null> {
    assert(this.#wake === null, "only one accept may be pending");
    while (this.#fd >= 0) {
      if (!this.#isReady) {
        await new Promise<void>((resolve) => this.#wake = resolve);
        this.#wake = null;
        continue;
      }
      const fd = this.#reactor.sockets.walrus_accept(this.#fd, this.#remote);
      if (fd >= 0) return new NativeConnection(this.#reactor, fd, textOf(this.#remote));
      const error = errnoName(-fd);
      if (error === "EAGAIN") this.#isReady = false;
      // These errors affect only the new connection, for example if the client has closed it. Keep
      // listening.
      else if (!CONNECTION_ERRORS.includes(error)) {
        throw errorFrom(fd, `Can't accept on ${formatAddress(this.address)}`);
      }
    }
    return null;
  }

  close(): void {
    if (this.#fd < 0) return;
    this.#unwatch();
    this.#reactor.sockets.walrus_close(this.#fd);
    this.#fd = -1;
    this.#wake?.();
  }
}

/** Errors of accept(2) that apply to the new connection, not to the listener. */
const CONNECTION_ERRORS: readonly string[] = [
  "ECONNABORTED",
  "ECONNRESET",
  "EPROTO",
  "ENETDOWN",
  "ENETUNREACH",
  "EHOSTDOWN",
  "EHOSTUNREACH",
  "ENOPROTOOPT",
  "ENONET",
  "EOPNOTSUPP",
];

/** Encodes a NUL-terminated C string. */
function cString(text: string): Uint8Array<ArrayBuffer> {
  return encoder.encode(`${text}\0`);
}

function textOf(bytes: Uint8Array): string {
  return decoder.decode(bytes.subarray(0, bytes.indexOf(0)));
}
