/**
 * TCP based on Deno's built-in sockets.
 *
 * @module
 */

import {
  type Address,
  type Connection,
  formatAddress,
  type Listener,
  type Network,
  NetworkError,
  networkErrorOf,
} from "../network.ts";
import { errorMessage } from "../printable.ts";

/** {@link Network} over the runtime's TCP, without Nagle's algorithm. */
export class TcpNetwork implements Network {
  // deno-lint-ignore require-await -- the interface requires failures to be rejections
  async listen(address: Address): Promise<Listener> {
    try {
      const listener = Deno.listen({ hostname: address.host, port: address.port });
      return new RuntimeListener(listener, { host: address.host, port: listener.addr.port });
    } catch (error) {
      throw networkErrorFrom(error, `Can't listen on ${formatAddress(address)}`);
    }
  }

  async connect(address: Address, options: { timeoutMs: number }): Promise<Connection> {
    const action = `Can't connect to ${formatAddress(address)}`;
    const deadline = new AbortController();
    const timer = setTimeout(() => deadline.abort(), options.timeoutMs);
    const connect = () =>
      Deno.connect({ hostname: address.host, port: address.port, signal: deadline.signal });
    try {
      return new RuntimeConnection(
        await connect().catch((error) => {
          // A listener that is closing resets the connection. Retry once to find out whether the
          // port is closed.
          if (error instanceof Deno.errors.ConnectionReset) return connect();
          throw error;
        }),
      );
    } catch (error) {
      if (deadline.signal.aborted) {
        throw new NetworkError("Timeout", `${action}: timed out after ${options.timeoutMs} ms.`, {
          cause: error,
        });
      }
      throw networkErrorFrom(error, action);
    } finally {
      clearTimeout(timer);
    }
  }
}

/** Adapts a Deno TCP or Unix listener to {@link Listener}. */
export class RuntimeListener implements Listener {
  readonly address: Address;
  readonly #listener: Deno.TcpListener | Deno.UnixListener;

  constructor(listener: Deno.TcpListener | Deno.UnixListener, address: Address) {
    this.#listener = listener;
    this.address = address;
  }

  async accept(): Promise<Connection | null> {
    while (true) {
      try {
        return new RuntimeConnection(await this.#listener.accept());
      } catch (error) {
        if (error instanceof Deno.errors.BadResource) return null;
        if (error instanceof Deno.errors.Interrupted) return null;
        // The client closed the connection before it was accepted. The listener is still usable.
        if (error instanceof Deno.errors.ConnectionAborted) continue;
        if (error instanceof Deno.errors.ConnectionReset) continue;
        if (error instanceof Deno.errors.NotConnected) continue; // the remote address is unavailable
        throw networkErrorFrom(error, `Can't accept on ${formatAddress(this.address)}`);
      }
    }
  }

  close(): void {
    try {
      this.#listener.close();
    } catch (error) {
      if (!(error instanceof Deno.errors.BadResource)) throw error;
    }
  }
}

/**
 * Adapts a Deno connection to {@link Connection}. The remote address of a Unix socket is `unix:0`.
 */
export class RuntimeConnection implements Connection {
  readonly remote: string;
  #conn: Deno.Conn;
  #closed = false;

  constructor(conn: Deno.TcpConn | Deno.UnixConn) {
    this.#conn = conn;
    if (!("setNoDelay" in conn)) {
      this.remote = "unix:0";
      return;
    }
    const { hostname, port } = conn.remoteAddr;
    this.remote = formatAddress({ host: hostname, port });
    try {
      conn.setNoDelay(true);
      conn.setKeepAlive(true); // a peer that lost power or its network never closes the connection
    } catch {
      // The peer has already closed the connection. The first read will report it.
    }
  }

  async read(into: Uint8Array): Promise<number | null> {
    if (this.#closed) return null;
    try {
      return await this.#conn.read(into);
    } catch (error) {
      if (this.#closed) return null;
      throw networkErrorFrom(error, `Connection with ${this.remote} failed`);
    }
  }

  async write(bytes: Uint8Array): Promise<void> {
    try {
      let written = await this.#conn.write(bytes);
      while (written < bytes.length) written += await this.#conn.write(bytes.subarray(written));
    } catch (error) {
      throw networkErrorFrom(error, `Connection with ${this.remote} failed`);
    }
  }

  closeWrite(): void {
    this.#conn.closeWrite().catch(() => {}); // the next read reports a broken connection
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    try {
      this.#conn.close();
    } catch {
      // The socket is already closed.
    }
  }
}

/** Converts a Deno error to a `NetworkError`. */
export function networkErrorFrom(error: unknown, action: string): NetworkError {
  const reason = errorMessage(error);
  // Deno sets no code for a failed DNS lookup.
  const isUnknownHost = reason.includes("lookup address information");
  const code = isUnknownHost ? "ENOTFOUND" : (error as NodeJS.ErrnoException).code;
  return networkErrorOf(action, { code, reason }, { cause: error });
}
