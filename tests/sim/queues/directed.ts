/**
 * Shared helpers for the directed queue tests.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { parseSettings } from "../../../server/common/mod.ts";
import { BatchWriter } from "../../../server/records/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import {
  type Acknowledgement,
  DELIVER_AFTER,
  GROUP_SETTINGS,
} from "../../../server/features/queues/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { startedCluster } from "../directed_cluster.ts";
import type { JobPage } from "../../../server/protocols/http/api.ts";
import { sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { Shape } from "../shape.ts";

/** The queue of these tests. */
export const QUEUE = { queue: "q", topic: "t" };
/** Maximum wait of a {@link shareMember} fetch, in milliseconds. */
export const SHARE_WAIT_MS = 500;
const HOUR_MS = 3_600_000;
const ENCODER = new TextEncoder();

interface Produced {
  readonly headers?: Readonly<Record<string, string>>;
  readonly timestampMs?: number;
}

/** Starts a cluster with the topic `t`, and returns workers that call the brokers directly. */
// deno-lint-ignore explicit-module-boundary-types -- the type would repeat each call
export async function setUp(seed: string, settings = "", shape: Partial<Shape> = {}) {
  const { nodes = 3 } = shape;
  const cluster = await startedCluster(seed, { nodes, shape: { monitorCheckMs: 300, ...shape } });
  const { clock, machines } = cluster;
  assert.equal(await cluster.ask(`REGISTER t ${settings}`.trim()), "OK");
  const node = () => machines.find(({ isPaused, state }) => state === "up" && !isPaused)!.node!;
  const call = <T>(ask: (broker: Broker) => Promise<T>) => clock.settle(ask(node().broker));
  const partition = () => node().inspect().metadata.partitions.get("t")!;
  let keys = 0;
  const append = (delaysMs: readonly number[], given?: string) => {
    const writer = new BatchWriter();
    const timestampMs = Math.round(clock.wallMs());
    for (const [offset, ms] of delaysMs.entries()) {
      const key = ENCODER.encode(given ?? `${keys++}`);
      const after = { name: DELIVER_AFTER, value: ENCODER.encode(`${timestampMs + ms}`) };
      writer.add({ offset, timestampMs, key, value: key, headers: ms > 0 ? [after] : [] });
    }
    const batch = writer.finish({ leaderEpoch: 0, crc32c: crc32cByTables });
    return call((broker) => broker.openAppends().append("t", batch));
  };
  return {
    ...cluster,
    call,
    partition,
    /** Appends one message as a Kafka producer does, without header validation. */
    produce: ({ headers = {}, timestampMs = clock.wallMs() }: Produced, name = "t") => {
      const writer = new BatchWriter();
      const value = ENCODER.encode("job");
      const encoded = Object.entries(headers)
        .map(([name, value]) => ({ name, value: ENCODER.encode(value) }));
      writer.add({ offset: 0, timestampMs, key: null, value, headers: encoded });
      const batch = writer.finish({ leaderEpoch: 0, crc32c: crc32cByTables });
      return call((broker) => broker.openAppends().append(name, batch));
    },
    leader: () => machines[openSegmentOf(partition()).leader - 1]!,
    wait: (ms: number) => clock.settle(sleep(clock, ms)),
    /** Appends messages. Each gets a unique key unless one is specified. */
    put: async (count: number, key?: string) => {
      for (let left = count; left > 0; left--) await append([0], key);
    },
    /** Appends one batch of messages with the given delays, in milliseconds. */
    delay: (...delaysMs: number[]) => append(delaysMs),
    /** Acquires messages, and returns their offsets. */
    take: async (holder: string, count = 100, queue = "q", waitMs = 0) => {
      const acquired = await call(({ queues }) =>
        queues.take({
          queue,
          topics: [{ topic: "t", partitions: null }],
          holder,
          count,
          worker: holder,
          isPortable: true,
          bytesMax: () => 100_000,
          leaseMs: HOUR_MS,
          waitMs,
          signals: [],
        })
      );
      return acquired.flatMap(({ spans }) => spans)
        .flatMap(({ end, first }) => Array.from({ length: end - first }, (_, at) => first + at));
    },
    say: async (
      holder: string,
      action: Acknowledgement["action"],
      first: number,
      end = first + 1,
    ) => {
      const said = [{ holder, action, first, end }];
      const options = { isAllOrNothing: true };
      return (await call(({ queues }) =>
        queues.acknowledge({ ...QUEUE, partition: 0 }, said, options)
      ))[0];
    },
    /** Returns one page of jobs. `query` is that of the HTTP route. */
    list: async (query = ""): Promise<JobPage> => {
      const { host } = machines.find(({ isPaused, state }) => state === "up" && !isPaused)!;
      const line = `GET /v1/topics/t/queues/q/jobs?${query}`;
      const { json, status } = await clock.settle(sendHttp(cluster, { line }, host));
      assert.equal(status, 200, json.detail);
      return json;
    },
    report: async () => (await call(({ queues }) => queues.reports([QUEUE])))[0]!,
    configure: (name: string, value: string) =>
      call(({ queues }) => queues.configure("q", parseSettings(GROUP_SETTINGS, [[name, value]]))),
  };
}

/**
 * Connects a member of the share group `q`. Returns a function that fetches from partition 0 of
 * `t`, and returns that partition's response.
 */
// deno-lint-ignore explicit-module-boundary-types -- the type would repeat the response's schema
export async function shareMember(
  cluster: Pick<Awaited<ReturnType<typeof setUp>>, "call" | "clock" | "network">,
  memberId = "m",
) {
  const { call, clock } = cluster;
  const { topicId } = (await call((broker) => broker.describeTopic("t")))!;
  const kafka = await clock.settle(SimKafkaClient.connect(cluster, memberId, "n1"));
  let epoch = 0;
  return async () => {
    const { responses } = await clock.settle(kafka.ask("ShareFetch", 2, {
      groupId: "q",
      memberId,
      shareSessionEpoch: epoch++,
      maxRecords: 100,
      maxWaitMs: SHARE_WAIT_MS,
      topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }],
    }));
    const { acquiredRecords, errorCode, errorMessage } = responses[0]!.partitions[0]!;
    const offsets = acquiredRecords.flatMap(({ firstOffset, lastOffset }) =>
      Array.from({ length: lastOffset + 1 - firstOffset }, (_, at) => firstOffset + at)
    );
    return { offsets, errorCode, errorMessage };
  };
}
