/**
 * Building blocks for attacks: connections and requests of the user `mallory`.
 *
 * @module
 */

import { zstdCompressSync } from "node:zlib";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { crc32cByTables } from "../../storage/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import { connectKafka, RawClient } from "../../tests/cluster/mod.ts";
import { encodeBatch } from "../../tests/helpers/records/mod.ts";

/** The password of `mallory`. */
export const PASSWORD = "sesame";
/** How long responses stay unread, in milliseconds. */
const UNREAD_MS = 5000;
/** The errors that Kafka producers retry. */
const RETRIABLE_CODES = [2, 5, 6, 7];
const BATCH_HEADER_BYTES = 61;
const AUTHORIZATION = `Basic ${btoa(`mallory:${PASSWORD}`)}`;
const ENCODER = new TextEncoder();

/** Encodes one record, by default with an empty value. `headers` must already be encoded. */
export interface RawRecord {
  readonly key?: Uint8Array;
  readonly value?: Uint8Array;
  readonly headers?: { count: number; bytes: Uint8Array };
}

/** Sends the requests of one attack, and counts the responses. */
export class Attacker {
  /** Prefix of this attack's topics and groups. */
  readonly name: string;
  /**
   * Response counts by HTTP status or first word. They confirm that the attack has reached its
   * target.
   */
  readonly outcomes: Map<string, number> = new Map();
  readonly port: number;

  constructor(port: number, name: string) {
    this.port = port;
    this.name = name;
  }

  /** Counts a response. */
  note(outcome: string): void {
    this.outcomes.set(outcome, (this.outcomes.get(outcome) ?? 0) + 1);
  }

  async connect({ login = true } = {}): Promise<RawClient> {
    const client = await RawClient.connect(this.port);
    if (login) await client.ask(`AUTH mallory ${PASSWORD}`);
    return client;
  }

  async connectByKafka(): Promise<KafkaConnection> {
    const kafka = await connectKafka(this.port);
    await kafka.ask("SaslHandshake", 1, { mechanism: "PLAIN" });
    const authBytes = ENCODER.encode(`\0mallory\0${PASSWORD}`);
    await kafka.ask("SaslAuthenticate", 0, { authBytes });
    return kafka;
  }

  /** Sends a text request, and counts the response. */
  async ask(client: RawClient, request: string | Uint8Array): Promise<void> {
    this.note(/^\w*/.exec(await client.ask(request))![0].slice(0, 8));
  }

  /**
   * Sends an HTTP request to a path under `/v1/`. Returns the response body, or `null` if the
   * request failed.
   */
  async http(method: string, path: string, body?: unknown): Promise<ArrayBuffer | null> {
    const isBytes = body instanceof Uint8Array;
    const response = await fetch(`http://127.0.0.1:${this.port}/v1/${path}`, {
      method,
      headers: {
        authorization: AUTHORIZATION,
        ...body !== undefined &&
          { "content-type": isBytes ? "application/octet-stream" : "application/json" },
      },
      body: isBytes ? new Uint8Array(body) : JSON.stringify(body) ?? null,
    }).catch(() => null);
    const bytes = await response?.arrayBuffer().catch(() => null) ?? null;
    // The node disconnects a client whose request holds memory for too long while other requests
    // wait for it.
    this.note(bytes === null ? "closed" : `${response!.status}`);
    return response?.ok ? bytes : null;
  }

  /**
   * Acquires messages, and returns their receipts. `queue` is a path with an optional query string.
   */
  async take(queue: string): Promise<string[]> {
    const bytes = await this.http("POST", queue);
    if (bytes === null) return [];
    const { jobs } = JSON.parse(new TextDecoder().decode(bytes)) as { jobs: { receipt: string }[] };
    return jobs.map(({ receipt }) => receipt);
  }

  /** Creates this attack's topic, and returns its path. */
  async createTopic(
    { isCompacted = false, name = this.name, partitions = 1 } = {},
  ): Promise<string> {
    const settings = isCompacted ? { "cleanup.policy": "compact" } : {};
    await this.http("POST", "topics", { name, partitions, settings });
    return `topics/${name}`;
  }

  /** Appends a batch `count` times. */
  async produce(batch: Uint8Array, { count = 1, name = this.name } = {}): Promise<void> {
    const kafka = await this.connectByKafka();
    const topicData = [{ name, partitionData: [{ index: 0, records: batch }] }];
    for (let done = 0, attempts = 0; done < count && attempts < 20 * count; attempts++) {
      const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topicData };
      const { errorCode } = (await kafka.ask("Produce", 7, request)).responses[0]!
        .partitionResponses[0]!;
      if (RETRIABLE_CODES.includes(errorCode)) await sleep(100);
      else done++;
      this.note(errorCode === 0 ? "produced" : `code ${errorCode}`);
    }
  }

  /** Sends the same bytes over many connections, and never reads the responses. */
  async sendUnread(
    count: number,
    { bytes, login }: { bytes: Uint8Array; login: boolean },
  ): Promise<void> {
    const sent = await Promise.allSettled(Array.from({ length: count }, async () => {
      const client = await this.connect({ login });
      await client.sendBytes(bytes);
    }));
    for (const { status } of sent) this.note(status === "fulfilled" ? "sent" : "closed");
    await sleep(UNREAD_MS);
  }

  /**
   * Sends an HTTP request to a path under `/v1/` over many connections, and never reads the
   * responses.
   */
  httpUnread(count: number, { method, path }: { method: string; path: string }): Promise<void> {
    const head =
      `${method} /v1/${path} HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: ${AUTHORIZATION}\r\n\r\n`;
    return this.sendUnread(count, { bytes: ENCODER.encode(head), login: false });
  }
}

/** Resolves after `delayMs`. */
export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

/** Encodes a batch with one record, compressed with zstd. */
export function zstdBatchOf({ headers, key, value }: RawRecord): Uint8Array {
  const field = (bytes?: Uint8Array) => bytes ? [signed(bytes.length), bytes] : [Uint8Array.of(1)];
  const body = concatBytes([
    Uint8Array.of(0, 0, 0),
    ...field(key),
    ...field(value),
    signed(headers?.count ?? 0),
    headers?.bytes ?? new Uint8Array(0),
  ]);
  const packed = zstdCompressSync(concatBytes([signed(body.length), body]));
  const message = { offset: 0, timestampMs: Date.now(), key: null, value: null, headers: [] };
  const head = encodeBatch([message], { leaderEpoch: -1, crc32c: crc32cByTables });
  const batch = concatBytes([head.subarray(0, BATCH_HEADER_BYTES), packed]);
  const view = new DataView(batch.buffer);
  view.setInt32(8, batch.length - 12);
  view.setInt16(21, 4); // zstd
  view.setUint32(17, crc32cByTables(batch, 21, batch.length, 0));
  return batch;
}

/** Encodes a signed varint, as used in records. */
export function signed(value: number): Uint8Array {
  const bytes: number[] = [];
  let rest = 2 * value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(rest % 128 + 128);
  return Uint8Array.of(...bytes, rest);
}
