/**
 * A directed cluster with the topic `t`, and the steps of an operator whose disks go bad.
 *
 * @module
 */

import assert from "node:assert/strict";
import { painterFor } from "../../../cli/common/mod.ts";
import { runDump } from "../../../cli/inspect/dump.ts";
import { problemsOf } from "../../../server/reports/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { STEP_MS_MAX } from "../directed_cluster.ts";
import { DiskCorruption } from "./disk_corruption.ts";
import { setUp } from "../queues/directed.ts";
import type { Shape } from "../shape.ts";
import { SeededRandom } from "../world/mod.ts";
import { digestOf } from "../../../server/replication/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import type { Broker } from "../../../server/broker/mod.ts";
import { problemLine } from "../../../server/common/mod.ts";
import { damageOf } from "../../../server/features/salvage/mod.ts";

/** Time in which a small segment is sealed and examined, or rewritten, in milliseconds. */
const SETTLE_MS = 10_000;

/** Returns the value of message `number`. It occurs nowhere else on a disk. */
export function valueOf(number: number): string {
  return `<message ${number}>`;
}

/** Starts the cluster, by default with one node. */
// deno-lint-ignore explicit-module-boundary-types -- the type would repeat each call
export async function damagedCluster(seed: string, settings = "", shape: Partial<Shape> = {}) {
  const cluster = await setUp(seed, settings, { nodes: 1, maxSegmentBytes: 1e9, ...shape });
  const { call, clock, machines, wait } = cluster;
  const running = () => machines.filter(({ state }) => state === "up");
  const damage = async () => damageOf(await call((broker) => broker.allStatuses()));
  let written = 0;
  return {
    ...cluster,
    damage,
    /** Appends the next messages, one per batch. */
    async write(count: number, key = "k") {
      for (const end = written + count; written < end; written++) {
        await call((broker) =>
          broker.openAppends().append("t", keyedBatch([{ key, value: valueOf(written) }]))
        );
      }
    },
    /** Restarts all nodes. After a clean stop, every record is in its log's own frames. */
    async restart(whileDown = () => {}, how: "stop" | "kill" = "stop") {
      for (const machine of machines) machine[how]();
      await clock.runUntil(() => machines.every(({ state }) => state === "off"), {
        maxMs: STEP_MS_MAX,
      });
      whileDown();
      await cluster.start();
      await wait(SETTLE_MS);
    },
    /** Flips a bit in this text, by default on all disks. */
    flip(text: string, victims = machines) {
      for (const machine of victims) {
        assert.ok(
          new DiskCorruption(new SeededRandom(seed)).flipIn(
            machine,
            new TextEncoder().encode(text),
          ),
        );
      }
    },
    /** Reads all replicas, and returns what the cluster then reports. */
    async scrub() {
      for (const log of running().flatMap(({ node }) => node!.inspect().store.list())) {
        await clock.settle(digestOf(log, crc32cByTables).catch(() => {}));
      }
      await wait(SETTLE_MS);
      return await damage();
    },
    /** Accepts all reported losses, and returns them. */
    async accept() {
      const all = await damage();
      for (const each of all) await call((broker) => broker.acceptLoss(each));
      await wait(SETTLE_MS);
      return all;
    },
    /** Returns the lines that `walrus dump` prints for a copy of a node's disk. */
    async dump({ drive } = machines[0]!, { tails = false } = {}) {
      const dataDir = await Deno.makeTempDir();
      const paint = painterFor(false);
      for (const name of drive.names()) {
        await Deno.writeFile(`${dataDir}/${name}`, drive.copyFile(name));
      }
      let out = "";
      await runDump(
        "t",
        { dataDir, tails },
        {
          isTerminal: false,
          paint,
          paintError: paint,
          out: (text) => {
            out += text;
          },
          outBytes: (bytes) => {
            out += new TextDecoder().decode(bytes);
          },
          error: () => {},
        },
      ).finally(() => Deno.remove(dataDir, { recursive: true }));
      return out.split("\n").slice(0, -1);
    },
    check: () => call(checkOf),
    /**
     * Consumes with `read_committed`. Returns the messages, and whether the consumer has reached
     * the end.
     */
    async consume(host = running()[0]!.host) {
      const kafka = await cluster.connectKafka(host);
      const messages = new Map<number, string>();
      for (let offset = 0;;) {
        const fetched = await kafka.fetch("t", offset, { isReadCommitted: true, waitMs: 500 });
        for (const [at, value] of fetched.messages) messages.set(at, value);
        if (fetched.status !== "records") return { messages, isAtEnd: fetched.status === "end" };
        offset = fetched.nextOffset;
      }
    },
  };
}

/** See {@link damagedCluster}. */
export type DamagedCluster = Awaited<ReturnType<typeof damagedCluster>>;

/** Returns the lines that make `check` fail. */
export async function checkOf(broker: Broker): Promise<string> {
  const [statuses, overview] = [await broker.allStatuses(), await broker.overview()];
  return problemsOf({
    ...overview,
    queriedNode: statuses[0]!,
    statuses,
    nodes: await broker.nodes(),
  })
    .filter(({ severity }) => severity !== "note").map(problemLine).join("\n");
}
