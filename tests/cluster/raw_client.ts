/**
 * A text protocol client that is written only from the protocol reference. It shares no code with
 * `client/` or `server/`, so that tests detect bugs that both have in common.
 *
 * @module
 */

/** Generous, because some test hosts are busy and eight times slower than others. */
const RESPONSE_TIMEOUT_MS = 120_000;
const LENGTH_BYTES = 4;
/** Minimum free buffer capacity for one read. */
const READ_BYTES = 16 * 1024;

/** A text protocol connection. */
export class RawClient {
  readonly #conn: Deno.TcpConn;
  #buffer = new Uint8Array(0);
  /** The received bytes that are not consumed yet range from `#start` to `#end`. */
  #start = 0;
  #end = 0;

  private constructor(conn: Deno.TcpConn) {
    this.#conn = conn;
  }

  static async connect(port: number): Promise<RawClient> {
    return new RawClient(await Deno.connect({ hostname: "127.0.0.1", port }));
  }

  /** Sends raw bytes without framing. */
  async sendBytes(bytes: Uint8Array): Promise<void> {
    let rest = bytes;
    while (rest.length > 0) rest = rest.subarray(await this.#conn.write(rest));
  }

  /** Sends one request. */
  send(request: string | Uint8Array): Promise<void> {
    return this.sendBytes(frame(request));
  }

  /**
   * Returns the next response as bytes, or `null` if the connection has closed.
   * @throws {Error} on a timeout.
   */
  async receiveBytes(timeoutMs: number = RESPONSE_TIMEOUT_MS): Promise<Uint8Array | null> {
    const head = await this.#take(LENGTH_BYTES, timeoutMs);
    if (head === null) return null;
    const length = new DataView(head.buffer, head.byteOffset).getUint32(0, true);
    return await this.#take(length, timeoutMs);
  }

  /** Returns the next response as a string, or "(closed)" if the connection has closed. */
  async receive(timeoutMs?: number): Promise<string> {
    const bytes = await this.receiveBytes(timeoutMs);
    return bytes === null ? "(closed)" : new TextDecoder().decode(bytes);
  }

  /** Sends a request and waits for its response. */
  async ask(request: string | Uint8Array): Promise<string> {
    await this.send(request);
    return await this.receive();
  }

  close(): void {
    try {
      this.#conn.close();
    } catch {
      // Already closed by the peer.
    }
  }

  async #take(count: number, timeoutMs: number): Promise<Uint8Array | null> {
    const deadlineMs = Date.now() + timeoutMs;
    while (this.#end - this.#start < count) {
      this.#freeCapacity();
      const got = await this.#readBefore(this.#buffer.subarray(this.#end), deadlineMs);
      if (got === null) return null;
      this.#end += got;
    }
    this.#start += count;
    return this.#buffer.slice(this.#start - count, this.#start);
  }

  /**
   * Ensures capacity for the next read. The buffer grows by doubling, because a response can have
   * 16 MiB.
   */
  #freeCapacity(): void {
    if (this.#buffer.length - this.#end >= READ_BYTES) return;
    const held = this.#buffer.subarray(this.#start, this.#end);
    this.#buffer = new Uint8Array(2 * held.length + 2 * READ_BYTES);
    this.#buffer.set(held);
    this.#start = 0;
    this.#end = held.length;
  }

  async #readBefore(into: Uint8Array, deadlineMs: number): Promise<number | null> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const timeout = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        reject(new Error("No response arrived in time."));
        this.close();
      }, Math.max(1, deadlineMs - Date.now()));
    });
    try {
      return await Promise.race([this.#conn.read(into), timeout]);
    } catch (error) {
      if (error instanceof Deno.errors.ConnectionReset) return null;
      if (error instanceof Deno.errors.BrokenPipe) return null;
      if (error instanceof Deno.errors.BadResource) return null;
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }
}

/** Encodes a frame: the length, then the content. */
export function frame(content: string | Uint8Array): Uint8Array {
  const body = typeof content === "string" ? new TextEncoder().encode(content) : content;
  const bytes = new Uint8Array(LENGTH_BYTES + body.length);
  new DataView(bytes.buffer).setUint32(0, body.length, true);
  bytes.set(body, LENGTH_BYTES);
  return bytes;
}

/** Sends one request on a new connection, and returns the response. */
export async function requestOnce(port: number, request: string | Uint8Array): Promise<string> {
  const client = await RawClient.connect(port);
  try {
    return await client.ask(request);
  } finally {
    client.close();
  }
}

/** Number of requests in flight while draining. */
const DRAIN_DEPTH = 64;
/** Maximum time to retry after errors. */
const ERRORS_TIMEOUT_MS = 30_000;
const RETRY_PAUSE_MS = 100;

/**
 * Consumes a topic from its shared cursor to the end, round-robin across the nodes. Errors are
 * retried for a limited time, because a node may not have a leader yet.
 *
 * @param onLostResponse Called if a response was lost. The messages that it consumed are missing
 * from the result.
 */
export async function drainTopic(
  topic: string,
  ports: readonly number[],
  onLostResponse: () => void = () => {},
): Promise<string[]> {
  const clients = await Promise.all(ports.map((port) => RawClient.connect(port)));
  const read: string[] = [];
  let errorsSinceMs: number | null = null;
  try {
    for (let round = 0;; round++) {
      const client = clients[round % clients.length]!;
      for (let i = 0; i < DRAIN_DEPTH; i++) await client.send(`GET ${topic}`);
      let isEmpty = false;
      for (let i = 0; i < DRAIN_DEPTH; i++) {
        const answer = await client.receive();
        if (answer.startsWith("OK ")) read.push(answer.slice(3));
        else if (answer === "EMPTY") isEmpty = true;
        else if (answer.startsWith("ERR ")) {
          if (answer.startsWith("ERR outcome unknown")) onLostResponse();
          errorsSinceMs ??= Date.now();
          if (Date.now() - errorsSinceMs > ERRORS_TIMEOUT_MS) throw new Error(answer);
          await new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE_MS));
        } else throw new Error(`Not an answer to GET: ${answer}`);
      }
      if (isEmpty) return read;
    }
  } finally {
    for (const client of clients) client.close();
  }
}
