/**
 * Sends small batches as Kafka Produce requests, which cost a node a third as much as HTTP's. That
 * determines the rate of a program that awaits each message.
 *
 * It is only a shortcut, and every batch can take HTTP instead:
 *
 * - The connection opens in the background, after a quick series of batches that were sent alone. A
 *   user with a connection quota gets none, because their other clients may need it.
 * - It carries one request at a time. A node responds in order, so an unavailable partition would
 *   otherwise delay the others.
 * - HTTP repeats a rejected or unconfirmed batch, and so reports the error in the usual words. The
 *   batch keeps its sequence numbers, so it is stored at most once.
 * - Some batches still take HTTP, so that its connection stays open.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import type { Timer } from "../world/event_loop.ts";
import type { Connection, Network } from "../world/network.ts";
import { FrameReader } from "../wire/mod.ts";
import { CONNECTION_IDLE_MS } from "./dispatcher.ts";
import { DELAY_HEADER } from "./message.ts";
import type { NodeSelector, NodeState } from "./node_selector.ts";

/**
 * The series that opens the connection: its batches, and their maximum distance in milliseconds.
 */
const SERIES = { count: 16, gapMs: 100 } as const;
/** A node that takes longer to accept the connection is too far away to gain from it. */
const CONNECT_TIMEOUT_MS = 1000;
/** Time for which only HTTP is used after a failure or a rejection, in milliseconds. */
const PAUSE_MS = 30_000;
/** An idle connection closes this soon, because a node that stops waits for Kafka's clients. */
const IDLE_MS = 500;
const RESPONSE_BYTES_MAX = 4096;

/** The API key and the version of each request, from Kafka's protocol guide. */
const PRODUCE: Api = [0, 3];
const SASL_HANDSHAKE: Api = [17, 1];
const API_VERSIONS: Api = [18, 0];
const SASL_AUTHENTICATE: Api = [36, 0];
/** After UNKNOWN_SERVER_ERROR and REQUEST_TIMED_OUT, the batch may have been stored. */
const UNKNOWN_OUTCOME_CODES: readonly number[] = [-1, 7];

type Api = readonly [key: number, version: number];
/** A number is an int16, a string has an int16 length, and bytes have an int32 length. */
type Field = number | string | Uint8Array;

/** Options of a {@link KafkaSender}. See `ClientOptions`. */
export interface KafkaSenderOptions {
  readonly network: Pick<Network, "connect">;
  readonly clock: Clock;
  readonly clientId: string;
  readonly user: string | undefined;
  readonly password: string | undefined;
  readonly timeoutMs: number;
}

interface Link {
  readonly node: NodeState;
  readonly openedMs: number;
  /** `null` while it connects. */
  connection: Connection | null;
  /** Whether it is logged in, and has no request in flight. */
  isReady: boolean;
  /** Receives the next response, or `null` if the connection ends. */
  onResponse: ((response: Buffer | null) => void) | null;
  usedMs: number;
  timer: Timer | null;
}

/** Owns a client's connection for Kafka's protocol. `BatchSender` calls it. */
export class KafkaSender {
  readonly #nodes: NodeSelector;
  readonly #options: KafkaSenderOptions;
  #link: Link | null = null;
  #storedCount = 0;
  #storedMs = -Infinity;
  #pausedUntilMs = -Infinity;
  #isAllowed = false;

  constructor(nodes: NodeSelector, options: KafkaSenderOptions) {
    this.#nodes = nodes;
    this.#options = options;
  }

  /** Whether {@link send} can take this batch now. Only HTTP validates the header of a delay. */
  accepts(batch: Uint8Array): boolean {
    const link = this.#link;
    if (link === null || !link.isReady) return false;
    if (link.node.failedMs >= link.openedMs) this.#drop(link);
    const sinceHttpMs = this.#options.clock.nowMs() - this.#storedMs;
    return this.#link === link && sinceHttpMs < CONNECTION_IDLE_MS / 2 &&
      !bufferOf(batch).includes(DELAY_HEADER);
  }

  /** Resolves to the batch's base offset, or else says whether it may have been stored. */
  async send(
    batch: Uint8Array,
    { partition, topic }: { topic: string; partition: number },
  ): Promise<number | "rejected" | "unknown"> {
    const link = this.#link!;
    link.isReady = false;
    // No transactional id, acks=all, a timeout, and one topic with one partition.
    const head = [-1, -1, ...int32(this.#options.timeoutMs)];
    const fields = [...head, ...int32(1), topic, ...int32(1), ...int32(partition), batch];
    const response = await this.#request(link, PRODUCE, fields);
    // The response ends with an error code, the base offset, a timestamp and the throttle time.
    const errorCode = response?.readInt16BE(response.length - 22) ?? -1;
    link.isReady = errorCode === 0 && response!.readInt32BE(response!.length - 4) === 0;
    if (!link.isReady) this.#pause(link);
    if (errorCode === 0) return Number(response!.readBigInt64BE(response!.length - 20));
    if (!UNKNOWN_OUTCOME_CODES.includes(errorCode)) return "rejected";
    this.#nodes.onFailure(link.node);
    return "unknown";
  }

  /** Called with each response that says whether the user can spare a connection. */
  allow(isAllowed: boolean): void {
    this.#isAllowed = isAllowed;
    if (!isAllowed && this.#link?.isReady) this.#drop(this.#link);
  }

  /** Called when HTTP has stored a small batch that was sent alone. */
  onStored(): void {
    const nowMs = this.#options.clock.nowMs();
    this.#storedCount = nowMs - this.#storedMs < SERIES.gapMs ? this.#storedCount + 1 : 1;
    this.#storedMs = nowMs;
    if (this.#link !== null || this.#storedCount < SERIES.count) return;
    if (!this.#isAllowed || nowMs < this.#pausedUntilMs) return;
    const node = this.#nodes.candidates()[0]!;
    const state = { connection: null, isReady: false, onResponse: null, timer: null };
    const link = { ...state, node, openedMs: nowMs, usedMs: nowMs };
    this.#link = link;
    this.#open(link).catch(() => this.#pause(link));
  }

  /** Closes the connection for good. */
  close(): void {
    this.#pausedUntilMs = Infinity;
    if (this.#link !== null) this.#drop(this.#link);
  }

  async #open(link: Link): Promise<void> {
    const { network, password, user } = this.#options;
    const address = await this.#nodes.locate(link.node);
    const connection = await network.connect(address, { timeoutMs: CONNECT_TIMEOUT_MS });
    if (this.#link !== link) return connection.close();
    link.connection = connection;
    this.#watch(link);
    this.#receive(link, connection).catch(() => {}).then(() => this.#drop(link));
    const login: [Api, Field[]][] = password === undefined ? [[API_VERSIONS, []]] : [
      [SASL_HANDSHAKE, ["PLAIN"]],
      [SASL_AUTHENTICATE, [Buffer.from(`\0${user}\0${password}`)]],
    ];
    for (const [api, fields] of login) {
      const response = await this.#request(link, api, fields);
      // The error code follows the correlation id.
      if (response?.readInt16BE(4) !== 0) return this.#pause(link);
    }
    link.isReady = true;
  }

  #request(link: Link, api: Api, fields: readonly Field[]): Promise<Buffer | null> {
    if (this.#link !== link) return Promise.resolve(null);
    const { clientId, clock } = this.#options;
    link.usedMs = clock.nowMs();
    // The correlation id is 0, because only one request is in flight.
    const frame = frameOf([...api, ...int32(0), clientId, ...fields]);
    link.connection!.write(frame).catch(() => this.#drop(link));
    return new Promise((resolve) => link.onResponse = resolve);
  }

  /** It also reads while no request is in flight, to notice when the node closes the connection. */
  async #receive(link: Link, connection: Connection): Promise<void> {
    const reader = new FrameReader({ isBigEndian: true, maxFrameBytes: RESPONSE_BYTES_MAX });
    for (;;) {
      const status = reader.next();
      if (status === "more") {
        const count = await connection.read(reader.space());
        if (count === null) return;
        reader.filled(count);
        continue;
      }
      const { onResponse } = link;
      if (status === "impossible" || onResponse === null) return;
      link.onResponse = null;
      onResponse(Buffer.from(reader.bytes.subarray(reader.start, reader.end)));
    }
  }

  /** Ends the connection when it is idle, or a response is overdue. All requests share a timer. */
  #watch(link: Link): void {
    const { clock, timeoutMs } = this.#options;
    const limitMs = link.isReady ? IDLE_MS : timeoutMs;
    const leftMs = link.usedMs + limitMs - clock.nowMs();
    if (leftMs <= 0) return this.#drop(link);
    const waitMs = Math.min(leftMs, timeoutMs, IDLE_MS);
    link.timer = clock.after(waitMs, () => this.#watch(link));
  }

  #pause(link: Link): void {
    this.#pausedUntilMs = Math.max(this.#pausedUntilMs, this.#options.clock.nowMs() + PAUSE_MS);
    this.#drop(link);
  }

  #drop(link: Link): void {
    if (this.#link !== link) return;
    this.#link = null;
    this.#storedCount = 0;
    link.timer?.cancel();
    link.connection?.close();
    link.onResponse?.(null);
  }
}

function int32(value: number): Field[] {
  return [value >> 16, value];
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}

function frameOf(fields: readonly Field[]): Buffer {
  let lengthBytes = 4;
  for (const field of fields) {
    if (typeof field === "number") lengthBytes += 2;
    else lengthBytes += (typeof field === "string" ? 2 : 4) + Buffer.byteLength(field);
  }
  const frame = Buffer.allocUnsafe(lengthBytes);
  let at = frame.writeInt32BE(lengthBytes - 4);
  for (const field of fields) {
    if (typeof field === "number") at = frame.writeUInt16BE(field & 0xffff, at);
    else if (typeof field === "string") {
      at = frame.writeInt16BE(frame.write(field, at + 2), at) + Buffer.byteLength(field);
    } else {
      at = frame.writeInt32BE(field.length, at);
      frame.set(field, at);
      at += field.length;
    }
  }
  return frame;
}
