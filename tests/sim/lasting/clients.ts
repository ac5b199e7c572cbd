/**
 * One client of each kind, for `lasting_faults.ts`.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { SimClient } from "../clients/client.ts";
import type { DirectedCluster } from "../directed_cluster.ts";
import { readPage, sendHttp } from "../clients/http_client.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { Machine } from "../machine.ts";
import { QUEUE } from "../queues/directed.ts";

/** Larger than a packet. */
const VALUE_BYTES = 2000;

/**
 * Returns one step of each client of `machine`, which rejects unless it has made progress. Adds to
 * `acknowledged`.
 */
export function clientsOf(
  cluster: DirectedCluster,
  { acknowledged, machine: { host, node } }: { machine: Machine; acknowledged: string[] },
): Record<string, () => Promise<void>> {
  const broker = node!.broker as ClusterBroker;
  const { queues, transactionAdmin } = broker;
  let count = 0;
  let offset = 0;
  let httpOffset = 0;
  const nextValue = () => `${host} ${count++}`.padEnd(VALUE_BYTES);
  const connect = (to = host) => SimKafkaClient.connect(cluster, "client", to);
  return {
    async produce() {
      const value = nextValue();
      await broker.openAppends().append("t", keyedBatch([{ key: "k", value }]));
      acknowledged.push(value);
    },
    async fetch() {
      using kafka = await connect();
      const fetched = await kafka.fetch("t", offset, { isReadCommitted: true, waitMs: 500 });
      assert.equal(fetched.status, "records");
      offset = fetched.nextOffset;
    },
    async textGet() {
      using text = await SimClient.connect(cluster, "client", host);
      assert.match(await text.ask((out) => out.addTextFrame("GET t")), /^OK /);
    },
    async httpProduce() {
      const value = nextValue();
      const { json, status } = await sendHttp(cluster, {
        line: "POST /v1/topics/t/messages",
        body: value,
      }, host);
      assert.equal(status, 200, JSON.stringify(json));
      acknowledged.push(value);
    },
    async httpRead() {
      const page = await readPage(cluster, { partition: "t", offset: httpOffset, count: 10 }, host);
      assert.ok(page?.length, "no message");
      httpOffset = page.at(-1)![0] + 1;
    },
    async commit() {
      using bootstrap = await connect();
      const { errorCode, host: coordinator } = await bootstrap.ask("FindCoordinator", 2, {
        key: host,
      });
      assert.equal(errorCode, 0);
      using kafka = await connect(coordinator);
      assert.equal(
        await kafka.commit(host, { partition: "t", offset, metadata: nextValue() }),
        "NONE",
      );
    },
    async transaction() {
      const producer = await transactionAdmin.init(host, { timeoutMs: 60_000, owner: "" });
      const value = nextValue();
      const batch = keyedBatch([{ key: "k", value }], { ...producer, isTransactional: true });
      await broker.openAppends().append("t", batch, { transactionalId: host, mayAdd: true });
      await transactionAdmin.end(producer, { isCommit: true, isAwaited: true });
      acknowledged.push(value);
    },
    async queue() {
      const [taken] = await queues.take({
        queue: QUEUE.queue,
        topics: [{ topic: "t", partitions: null }],
        holder: host,
        worker: host,
        count: 1,
        isPortable: true,
        bytesMax: () => 100_000,
        leaseMs: 30_000,
        waitMs: 500,
        signals: [],
      });
      assert.ok(taken, "no message");
      const { end, first } = taken.spans[0]!;
      await queues.acknowledge({ ...QUEUE, partition: 0 }, [{
        holder: host,
        action: "accept",
        first,
        end,
      }], { isAllOrNothing: true });
    },
  };
}
