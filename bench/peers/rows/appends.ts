/**
 * Rows in which `walrus bench` sends `PUT`s, `GET`s and Produce requests. They have no peer, and
 * compare two versions or backends of Walrus.
 *
 * @module
 */

import { type BenchPlan, runBench } from "../../../cli/bench/bench.ts";
import { RealClock, RealNetwork } from "../../../world/real/mod.ts";
import { MEMORY, MESSAGE_BYTES, metered, named, type Row, type Turn } from "../row.ts";

/** Runs `walrus bench`, and records its rate, its latencies and the servers' CPU time. */
async function generate(turn: Turn, name: string, plan: Partial<BenchPlan>): Promise<void> {
  const keep = (of: string, value: number) => turn.keep(named(name, of), value);
  const { mib, result, us } = await metered(
    turn,
    () =>
      runBench(
        {
          kind: "put",
          batch: null,
          addresses: turn.server.ports.map((port) => ({ host: "127.0.0.1", port })),
          connections: 64,
          depth: 1,
          sizeBytes: MESSAGE_BYTES,
          seconds: turn.seconds,
          warmUpSeconds: 0,
          topics: 1,
          topicPrefix: "appends",
          ratePerSecond: null,
          withTails: false,
          ...plan,
        },
        { clock: new RealClock(), network: new RealNetwork() },
      ),
  );
  keep("messages/s", result.messages_per_second);
  keep("p50 ms", result.latency_ms.p50);
  keep("p99 ms", result.latency_ms.p99);
  keep("µs per message", us / result.messages);
  keep(MEMORY, mib);
}

/** Closed-loop single appends. */
export const put: Row = {
  title: "PUT of 726 B on 256 connections, with 1 and 16 in flight on each",
  compared: ["256 × 1: messages/s", "256 × 16: messages/s"],
  async load(turn) {
    for (const depth of [1, 16]) {
      await generate(turn, `256 × ${depth}`, { connections: 256, depth });
    }
  },
};

/** Reads single appends back. */
export const get: Row = {
  title: "GET of 726 B on 64 connections, with 16 in flight on each",
  async load(turn) {
    await generate({ ...turn, keep() {} }, "", { connections: 256, depth: 16 });
    await turn.untilQuiet();
    await generate(turn, "", { kind: "get", depth: 16 });
  },
};

/** Open-loop appends: requests are sent on schedule, regardless of outstanding responses. */
export const latency: Row = {
  title: "PUT of 726 B at a fixed rate, on 64 connections",
  compared: ["5,000/s: p99 ms", "20,000/s: p99 ms"],
  async load(turn) {
    for (const ratePerSecond of [5000, 20_000]) {
      await generate(turn, `${ratePerSecond.toLocaleString("en")}/s`, { ratePerSecond });
    }
  },
};

/** The throughput that a producer with little CPU cost of its own would reach. */
export const load: Row = {
  title: "Produce requests of 64 KiB, 5 in flight",
  compared: ["messages/s", "µs per message"],
  goals: { "messages/s": ["≥", 450_000], [MEMORY]: ["≤", 143] }, // 150 MB
  load: (turn) => generate(turn, "", { batch: 89, connections: 1, depth: 5 }),
};
