/**
 * The soak's workloads for the HTTP API and the text protocol. Each runs until the signal aborts,
 * checks that nothing acknowledged is lost, and returns a summary. A request may fail while a node
 * is killed.
 *
 * @module
 */

import assert from "node:assert/strict";
import { ClientError, type WalrusClient } from "../../client/mod.ts";
import { pause, until } from "../cluster/mod.ts";

/** Uses the cluster until `signal` aborts. */
export type Workload = (
  connect: () => Promise<WalrusClient>,
  signal: AbortSignal,
) => Promise<string>;

const TICK_MS = 200;
const KEYS = 200;
const KEYS_PER_TICK = 10;
const DELAY_MS_MAX = 10_000;
/** A workload fails if none of its requests succeeds for this long. */
const OUTAGE_MS_MAX = 90_000;

const numberIn = (value: Uint8Array | null) => Number(new TextDecoder().decode(value!));

/** Calls `step` at an interval. Returns the number of calls that succeeded. */
async function repeat(
  { everyMs = TICK_MS, signal }: { everyMs?: number; signal: AbortSignal },
  step: (round: number) => Promise<unknown>,
): Promise<number> {
  let succeeded = 0;
  let succeededMs = Date.now();
  for (let round = 0; !signal.aborted; round++) {
    try {
      await step(round);
      succeeded++;
      succeededMs = Date.now();
    } catch (error) {
      if (!(error instanceof ClientError) || Date.now() - succeededMs > OUTAGE_MS_MAX) throw error;
    }
    await pause(everyMs);
  }
  return succeeded;
}

/** Produces with `write`, and checks that `read` reports each acknowledged number. */
async function deliver(
  signal: AbortSignal,
  { read, write }: {
    write: (number: number) => Promise<unknown>;
    read: (onNumber: (number: number) => void, signal: AbortSignal) => Promise<unknown>;
  },
): Promise<number> {
  const written = new Set<number>();
  const seen = new Set<number>();
  const reading = new AbortController();
  const writeAll = async () => {
    await repeat({ signal }, (round) => write(round).then(() => written.add(round)));
    await until("all messages are delivered", () => written.isSubsetOf(seen));
  };
  await Promise.all([
    read((number) => seen.add(number), reading.signal),
    writeAll().finally(() => reading.abort()),
  ]);
  return written.size;
}

/** Delayed jobs. The first attempt of every tenth job fails. */
const queue: Workload = async (connect, signal) => {
  await using client = await connect();
  const failed = new Set<number>();
  const count = await deliver(signal, {
    write: (number) => {
      const value = `${Date.now() + Math.round(Math.random() * DELAY_MS_MAX)}`;
      const headers = [{ name: "walrus-deliver-after", value }];
      return client.http("POST /v1/topics/jobs/messages", [{ value: `${number}`, headers }]);
    },
    read: (onNumber, signal) =>
      client.queue("jobs", "workers", { signal, onError: () => {} }).each(({ value }) => {
        const number = numberIn(value);
        if (number % 10 !== 0 || failed.has(number)) return onNumber(number);
        failed.add(number);
        throw new Error("first attempt");
      }),
  });
  return `${count} jobs`;
};

/** The original protocol's PUT, with a consumer at the tail. */
const lines: Workload = async (connect, signal) => {
  await using client = await connect();
  const count = await deliver(signal, {
    write: (number) => client.put("lines", `${number}`),
    read: async (onNumber, signal) => {
      for await (const { value } of client.tail("lines", { from: "earliest", signal })) {
        onNumber(numberIn(value));
      }
    },
  });
  return `${count} lines`;
};

/** A compacted topic. Each key must end with its last acknowledged value, or a later one. */
const table: Workload = async (connect, signal) => {
  await using client = await connect();
  const acknowledged = new Map<number, number>();
  const stored = new Map<number, number>();
  const count = await repeat({ signal }, async (round) => {
    // Every second key is written only once, so it must survive all compactions.
    const keys = Array.from({ length: KEYS_PER_TICK }, (_, i) => (round * KEYS_PER_TICK + i) % KEYS)
      .filter((key) => key % 2 === 0 || !acknowledged.has(key));
    const value = `${round}`.padStart(1000);
    await client.produce("table", keys.map((key) => ({ key: `${key}`, value })));
    for (const key of keys) acknowledged.set(key, round);
    if (round % 10 === 0) await client.http(`GET /v1/topics/table/keys/${keys[0]}`);
  });
  for await (const { key, value } of client.tail("table", { from: "earliest", follow: false })) {
    stored.set(numberIn(key), numberIn(value));
  }
  assert.deepEqual([...acknowledged].filter(([key, round]) => (stored.get(key) ?? -1) < round), []);
  return `${count} table updates`;
};

/** Short-lived connections, topics and groups, and the requests of a monitoring system. */
const churn: Workload = async (connect, signal) => {
  const count = await repeat({ signal, everyMs: 15 * TICK_MS }, async (round) => {
    await using client = await connect();
    const topic = `brief-${round}`;
    await client.register(topic);
    await client.transaction((transaction) => transaction.put(topic, "brief"));
    await client.get(topic);
    await client.commit(topic, 1, { group: topic });
    await client.http(`DELETE /v1/topics/${topic}`);
    await client.http("GET /v1/metrics");
    await client.http("GET /v1/cluster");
  });
  return `${count} short-lived topics`;
};

/** All workloads. They need the topics `jobs`, `lines` and `table`. */
export const WORKLOADS: readonly Workload[] = [queue, lines, table, churn];
