/**
 * A simulated node for tests of the memory budget.
 *
 * @module
 */

import assert from "node:assert/strict";
import {
  MAX_FRAME_BYTES_MAX,
  MEMORY_BYTES_MIN,
  type NodeConfig,
} from "../../../server/common/mod.ts";
import { type Node, startNode } from "../../../server/mod.ts";
import { MEMORY_SCRATCH, type Scratch, silentLogger } from "../../../world/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import type { PoolReport } from "../../../server/common/mod.ts";
import { sendHttp } from "../clients/http_client.ts";
import { CLIENT_PORT } from "../machine.ts";
import { SeededRandom, SimClock, SimDrive, SimNetwork } from "../world/mod.ts";

const REQUEST_SHARES = [
  "large_requests",
  "request_state",
  "responses",
  "large_messages",
];

/** One simulated node with the smallest budget by default, and the topic `busy`. */
export class SmallNode {
  readonly clock = new SimClock();
  readonly network = new SimNetwork(this.clock, new SeededRandom("network"), {
    latencyMsMin: 0.01,
    latencyMsMax: 0.01,
    splitProbability: 0,
  });
  node!: Node;
  topicId = "";

  static async start(
    partitions: number,
    memoryBytes: number = MEMORY_BYTES_MIN,
    { scratch = MEMORY_SCRATCH, ...config }: Partial<NodeConfig> & { scratch?: Scratch } = {},
  ): Promise<SmallNode> {
    const small = new SmallNode();
    const { clock, network } = small;
    const random = new SeededRandom("node");
    small.node = await clock.settle(startNode({
      nodeId: 1,
      raft: { host: "n1", port: 1 },
      raftAdvertiseHost: "n1",
      clients: [{ listen: { host: "n1", port: CLIENT_PORT } }],
      join: null,
      replicationFactor: 1,
      durability: "each",
      maxSegmentEntries: 1e6,
      maxSegmentBytes: 1e9,
      monitorCheckMs: 3_600_000,
      failureTimeoutMs: 1000,
      repairAfterMs: 60_000,
      scrubBytesPerSecond: 0,
      maxFrameBytes: MAX_FRAME_BYTES_MAX,
      memoryBytes,
      version: "simulated",
      ...config,
    }, {
      clock,
      random,
      network: network.host("n1"),
      disk: new SimDrive({ clock, random }).mount(),
      logger: silentLogger,
      scratch,
    }));
    // Not over HTTP, because a client's fair share of memory on this node is too small for the
    // largest topic.
    const spec = { partitions, settings: { "cleanup.policy": "compact" } };
    small.topicId = (await clock.settle(small.node.broker.createTopic("busy", spec))).topicId;
    // The first request loads modules, and simulated time doesn't wait for that.
    assert.equal((await clock.settle(sendHttp(small, { line: "GET /live" }))).status, 200);
    return small;
  }

  async append(batch: Uint8Array): Promise<void> {
    await this.clock.settle(this.node.broker.openAppends().append("busy", batch));
  }

  /** The memory pools from which requests reserve. */
  get requestPools(): PoolReport[] {
    const { pools } = this.node.inspect().memory;
    return REQUEST_SHARES.map((name) =>
      pools.find(({ pool }) => pool === name) ?? assert.fail(`unknown memory pool: ${name}`)
    );
  }

  /** Whether a request waits for memory. */
  get hasWaiters(): boolean {
    return this.requestPools.some(({ waiting }) => waiting > 0);
  }

  /** Checks that no request has leaked a reservation, and stops the node. */
  async finish(): Promise<void> {
    await this.clock.runFor(61_000);
    const pools = this.requestPools;
    assert.deepEqual(pools.filter((pool) => pool.usedBytes !== 0 || pool.waiting > 0), []);
    assert.equal(
      await this.clock.settle(
        metricValue(this.node.broker, "walrus_request_internal_errors_total"),
      ),
      0,
    );
    await this.clock.settle(this.node.stop());
  }
}
