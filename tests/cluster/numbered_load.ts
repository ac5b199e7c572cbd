/**
 * Writes numbered messages to thousands of partitions, and verifies them after a node was killed.
 *
 * @module
 */

import assert from "node:assert/strict";
import { concatBytes } from "../../world/mod.ts";
import { fetchValues } from "./batches.ts";
import { pause } from "./load.ts";
import { frame, RawClient } from "./raw_client.ts";

/**
 * Each connection writes bursts to its own partitions, so group commits range from one write to
 * thousands.
 */
const CONNECTIONS = 8;
/** Maximum number of messages in one burst on one connection. */
const BURST_MAX = 1000;
/** Large enough to bypass the journal, so that one group commit syncs several files. */
const LONG_BYTES = 600_000;
const SHORT_BYTES_MAX = 6000;
const RETRY_MS = 20;
/** Maximum time for which partitions may be unreadable after a start. */
const WAIT_TIMEOUT_MS = 120_000;

interface Partition {
  /** The partition's name, as in `PUT logs/3 …`. */
  name: string;
  /** Number of the next message. Numbers are never reused. */
  next: number;
  /** Numbers that were acknowledged since the last check. */
  acknowledged: number[];
  /** The message numbers in the partition, by offset, up to the last check. */
  found: number[];
}

/** Produces and verifies the messages of one topic. */
export class NumberedLoad {
  readonly #port: number;
  readonly #partitions: readonly Partition[];
  readonly #onAcknowledged: (id: string) => void;
  #acknowledged = 0;

  /**
   * `onAcknowledged` is called with the id of each acknowledged message. A value has the form
   * `ID …ID;`.
   */
  constructor(
    port: number,
    topic: string,
    { partitions, onAcknowledged = () => {} }: {
      partitions: number;
      onAcknowledged?: (id: string) => void;
    },
  ) {
    this.#port = port;
    this.#onAcknowledged = onAcknowledged;
    this.#partitions = Array.from({ length: partitions }, (_, i) => {
      return { name: `${topic}/${i}`, next: 0, acknowledged: [], found: [] };
    });
  }

  /** Number of acknowledged messages. */
  get acknowledged(): number {
    return this.#acknowledged;
  }

  /** Writes until the node exits, or `isOver` returns true. */
  async run(isOver: () => boolean = () => false): Promise<void> {
    await this.#share(async (own, client) => {
      while (!isOver() && await this.#burst(own, client));
    });
  }

  /**
   * Reads the messages since the last check. Every acknowledged message must be present, once and
   * in order.
   */
  async check(): Promise<void> {
    await this.#share(async (own) => {
      for (const partition of own) {
        const before = partition.found.length;
        await readNew(this.#port, partition, partition.found);
        const found = new Set(partition.found.slice(before));
        const lost = partition.acknowledged.filter((number) => !found.has(number));
        assert.deepEqual(lost, [], `acknowledged, but missing in ${partition.name}`);
        partition.acknowledged = [];
      }
    });
  }

  /** Rereads all messages. They must be unchanged since the last check. */
  async checkAll(): Promise<void> {
    await this.#share(async (own) => {
      for (const partition of own) {
        const found: number[] = [];
        await readNew(this.#port, partition, found);
        assert.deepEqual(found, partition.found, partition.name);
      }
    });
  }

  async #share(work: (own: Partition[], client: RawClient) => Promise<void>): Promise<void> {
    const shares = Array.from(
      { length: CONNECTIONS },
      (_, c) => this.#partitions.filter((_, i) => i % CONNECTIONS === c),
    )
      .filter((own) => own.length > 0);
    await Promise.all(shares.map(async (own) => {
      const client = await RawClient.connect(this.#port);
      try {
        await work(own, client);
      } finally {
        client.close();
      }
    }));
  }

  /**
   * Sends a burst of messages, and waits for the responses. Returns false if the connection has
   * closed.
   */
  async #burst(own: readonly Partition[], client: RawClient): Promise<boolean> {
    const count = Math.ceil(Math.min(BURST_MAX, own.length) ** Math.random());
    const first = Math.floor(Math.random() * own.length);
    const sent = Array.from({ length: count }, (_, i) => {
      const partition = own[(first + i) % own.length]!;
      return { partition, number: partition.next++ };
    });
    const frames = sent.map(({ partition: { name }, number }) =>
      frame(`PUT ${name} ${valueOf(name, number)}`)
    );
    // The node may exit during the send. The missing responses reveal that.
    const sending = client.sendBytes(concatBytes(frames)).catch(() => {});
    for (const { partition, number } of sent) {
      const answer = await client.receive();
      if (answer === "(closed)") return false;
      if (answer !== "OK") continue;
      partition.acknowledged.push(number);
      this.#acknowledged++;
      this.#onAcknowledged(idOf(partition.name, number));
    }
    await sending;
    return true;
  }
}

/** Reads a partition from offset `found.length`, and appends its message numbers to `found`. */
async function readNew(port: number, partition: Partition, found: number[]): Promise<void> {
  const endMs = performance.now() + WAIT_TIMEOUT_MS;
  for (;;) {
    const { status, values } = await fetchValues(port, partition.name, { offset: found.length });
    if (status === 503 && performance.now() < endMs) {
      await pause(RETRY_MS);
      continue;
    }
    assert.equal(status, 200, partition.name);
    if (values.length === 0) return;
    for (const value of values) {
      const number = Number(/^\S*:(\d+) /.exec(value)?.[1]);
      assert.equal(value, valueOf(partition.name, number), `${partition.name} at ${found.length}`);
      assert.ok(number > (found.at(-1) ?? -1) && number < partition.next, `${value} again`);
      found.push(number);
    }
  }
}

function idOf(partition: string, number: number): string {
  return `${partition}:${number}`;
}

/** Returns a value that starts and ends with its id. Its size depends on its number. */
function valueOf(partition: string, number: number): string {
  const id = idOf(partition, number);
  // Every tenth message of every tenth partition is large.
  const isLong = id.endsWith("0") && partition.endsWith("0");
  const mixed = Math.imul(number + 1, 0x9e3779b1) >>> 0;
  const length = isLong ? LONG_BYTES : mixed % SHORT_BYTES_MAX;
  return `${id} ${"x".repeat(length)}${id};`;
}
