/**
 * Workers that acquire and accept messages, over HTTP or the NATS JetStream protocol. Each has its own connection, and
 * waits until the server confirms its acknowledgements. They implement the protocols directly, to leave the two cores
 * to the servers.
 *
 * @module
 */

import { WalrusClient } from "../../../client/mod.ts";
import type { JobResults, Jobs } from "../../../server/protocols/http/api.ts";
import type { Connection } from "../../../world/mod.ts";
import { RealNetwork } from "../../../world/real/mod.ts";
import { LONG_TIMEOUT } from "../../../tests/helpers/client/mod.ts";

/** The payload of every message. */
export const VALUE: string = "abcdefghijklmnopqrstuvwxyz".repeat(28).slice(0, 726);

const CONNECT_TIMEOUT_MS = 10_000;
const BUFFER_BYTES = 2 * 1024 * 1024;
/** Number of messages that are sent to NATS before their confirmations are read. */
const PUBLISHED_TOGETHER = 500;
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** A worker's connection to a queue. */
export interface Worker extends Disposable {
  /** Acquires up to the given number of messages, and accepts them. Returns their number. */
  finish(count: number): Promise<number>;
}

/** Has the workers process a total number of messages, `each` per request. The messages must already exist. */
export async function finishAll(
  workers: readonly Worker[],
  { count, each }: { count: number; each: number },
): Promise<void> {
  let left = count;
  await Promise.all(workers.map(async (worker) => {
    while (left > 0) {
      const wanted = Math.min(each, left);
      left -= wanted;
      const missing = wanted - await worker.finish(wanted);
      left += missing;
    }
  }));
}

/**
 * Processes messages with the TypeScript client's worker loop. `measure` covers the time until the last confirmation.
 */
export async function finishInLoops(
  port: number,
  { count, loops, measure, topic }: {
    topic: string;
    loops: number;
    count: number;
    measure(finish: () => Promise<void>): Promise<void>;
  },
): Promise<void> {
  await using client = await WalrusClient.connect(`127.0.0.1:${port}`, LONG_TIMEOUT);
  const queue = client.queue(topic, "workers"), handled = Promise.withResolvers<void>();
  let left = count;
  const loop = async () => {
    for await (const job of queue) {
      if (job.value!.length !== VALUE.length) throw new Error("Unexpected payload.");
      if (--left === 0) handled.resolve();
    }
  };
  await measure(async () => {
    for (let started = 0; started < loops; started++) loop().catch(handled.reject);
    await handled.promise;
    for (let report; (report = queue.report).accepted < count;) {
      if (report.lost + report.unconfirmed > 0) throw new Error(JSON.stringify(report));
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
  });
}

/** A connection whose responses consist of lines and strings of known length. */
class TextConnection {
  readonly #connection: Connection;
  readonly #bytes = new Uint8Array(BUFFER_BYTES);
  #start = 0;
  #end = 0;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  static async open(port: number): Promise<TextConnection> {
    const options = { timeoutMs: CONNECT_TIMEOUT_MS };
    return new TextConnection(
      await new RealNetwork().connect({ host: "127.0.0.1", port }, options),
    );
  }

  write(text: string): Promise<void> {
    return this.#connection.write(ENCODER.encode(text));
  }

  /** Reads a line, including its terminator. */
  async line(): Promise<string> {
    for (;; await this.#read()) {
      const at = this.#bytes.subarray(this.#start, this.#end).indexOf(0x0a);
      if (at >= 0) return this.#take(at + 1);
    }
  }

  async text(lengthBytes: number): Promise<string> {
    while (this.#end - this.#start < lengthBytes) await this.#read();
    return this.#take(lengthBytes);
  }

  #take(lengthBytes: number): string {
    return DECODER.decode(this.#bytes.subarray(this.#start, this.#start += lengthBytes));
  }

  async #read(): Promise<void> {
    if (this.#start > 0) this.#bytes.copyWithin(0, this.#start, this.#end);
    this.#end -= this.#start;
    this.#start = 0;
    const count = await this.#connection.read(this.#bytes.subarray(this.#end));
    if (count === null) throw new Error("The server closed the connection.");
    this.#end += count;
  }

  close(): void {
    this.#connection.close();
  }
}

/** A Walrus worker that uses HTTP. */
export async function httpWorker(port: number, topic: string): Promise<Worker> {
  const connection = await TextConnection.open(port);
  const post = async <T>(action: string, body = ""): Promise<T> => {
    const type = body === "" ? "" : "Content-Type: application/json\r\n";
    await connection.write(
      `POST /v1/topics/${topic}/queues/workers/${action} HTTP/1.1\r\nHost: 127.0.0.1\r\n` +
        `${type}Content-Length: ${body.length}\r\n\r\n${body}`,
    );
    let head = "";
    while (!head.endsWith("\r\n\r\n")) head += await connection.line();
    const text = await connection.text(Number(/content-length: (\d+)/i.exec(head)![1]));
    if (!head.startsWith("HTTP/1.1 200")) throw new Error(text);
    return JSON.parse(text);
  };
  return {
    async finish(count) {
      const { jobs } = await post<Jobs>(`take?count=${count}&waitMs=1000`);
      if (jobs.length === 0) return 0;
      if (jobs.some(({ value }) => value !== VALUE)) throw new Error("Unexpected payload.");
      const receipts = jobs.map(({ receipt }) => receipt);
      const { results } = await post<JobResults>("accept", JSON.stringify({ receipts }));
      if (results.some(({ code }) => code !== "done")) throw new Error(JSON.stringify(results));
      return jobs.length;
    },
    [Symbol.dispose]: () => connection.close(),
  };
}

/** A NATS worker for a stream with `workqueue` retention, which uses one durable pull consumer. */
export class NatsWorker implements Worker {
  readonly #connection: TextConnection;
  readonly #stream: string;
  readonly #inbox = `inbox.${crypto.randomUUID().slice(0, 8)}`;

  private constructor(connection: TextConnection, stream: string) {
    this.#connection = connection;
    this.#stream = stream;
  }

  static async connect(port: number, stream: string): Promise<NatsWorker> {
    const worker = new NatsWorker(await TextConnection.open(port), stream);
    await worker.#connection.write(`CONNECT {"verbose":false}\r\nSUB ${worker.#inbox} 1\r\n`);
    return worker;
  }

  /** Creates the stream and its consumer if necessary, and appends the given number of messages. */
  async fill(count: number): Promise<void> {
    const name = this.#stream;
    const stream = { name, subjects: [name], storage: "file", retention: "workqueue" };
    await this.#ask([`$JS.API.STREAM.CREATE.${name}`], JSON.stringify(stream));
    // Allow as many unacknowledged messages as four Walrus partitions do.
    const config = { durable_name: "workers", ack_policy: "explicit", max_ack_pending: 8000 };
    const consumer = JSON.stringify({ stream_name: name, config });
    await this.#ask([`$JS.API.CONSUMER.CREATE.${name}.workers`], consumer);
    for (let left = count; left > 0; left -= PUBLISHED_TOGETHER) {
      await this.#ask(Array(Math.min(left, PUBLISHED_TOGETHER)).fill(name), VALUE);
    }
  }

  async finish(count: number): Promise<number> {
    const next = `$JS.API.CONSUMER.MSG.NEXT.${this.#stream}.workers`;
    const jobs = await this.#ask([next], `{"batch":${count}}`, count);
    if (jobs.some(({ body }) => body !== VALUE)) throw new Error("Unexpected payload.");
    await this.#ask(jobs.map(({ replyTo }) => replyTo), "+ACK");
    return count;
  }

  /** Sends the body to all subjects in one write, and reads the responses. */
  async #ask(subjects: readonly string[], body: string, responses = subjects.length) {
    const connection = this.#connection;
    await connection.write(
      subjects.map((subject) => `PUB ${subject} ${this.#inbox} ${body.length}\r\n${body}\r\n`)
        .join(""),
    );
    const all: { replyTo: string; body: string }[] = [];
    while (all.length < responses) {
      const line = await connection.line();
      if (line.startsWith("PING")) await connection.write("PONG\r\n");
      if (line.startsWith("-ERR")) throw new Error(line);
      if (!line.startsWith("MSG")) continue;
      const words = line.split(" ");
      const body = (await connection.text(Number(words.at(-1)) + 2)).slice(0, -2);
      if (body.startsWith("{") && body.includes('"error"')) throw new Error(body);
      all.push({ replyTo: words[3]!, body });
    }
    return all;
  }

  [Symbol.dispose](): void {
    this.#connection.close();
  }
}
