import assert from "node:assert/strict";
import { type Clock, Scheduler, silentLogger, type Timer } from "../world/mod.ts";
import { SeededRandom, SimClock, SimDrive, SimNetwork } from "../tests/sim/world/mod.ts";
import { FAILOVER_MS_DEFAULT, NODE_SETTINGS, type NodeConfig } from "./common/mod.ts";
import { startNode } from "./node.ts";
import type { Node } from "./types.ts";

const SETTLE_MS = 20_000;
const MINUTE_MS = 60_000;

/** Counts the timers that fire. */
class CountingClock implements Clock {
  readonly scheduler: Scheduler = new Scheduler(this);
  wakes = 0;
  readonly #clock: SimClock;

  constructor(clock: SimClock) {
    this.#clock = clock;
  }

  nowMs = () => this.#clock.nowMs();
  wallMs = () => this.#clock.wallMs();
  soon = (task: () => void) => this.#clock.soon(task);

  after(delayMs: number, task: () => void): Timer {
    return this.#clock.after(delayMs, () => {
      this.wakes++;
      task();
    });
  }
}

function configOf(nodeId: number): NodeConfig {
  const host = `n${nodeId}`;
  return {
    nodeId,
    raft: { host, port: 6000 },
    raftAdvertiseHost: host,
    clients: [{ listen: { host, port: 8080 } }],
    join: nodeId === 1 ? null : { host: "n1", port: 6000 },
    replicationFactor: 3,
    durability: "each",
    maxSegmentEntries: 1000,
    maxSegmentBytes: 1_000_000,
    monitorCheckMs: 10_000,
    failoverMs: FAILOVER_MS_DEFAULT,
    repairAfterMs: NODE_SETTINGS.repairAfterMs.default,
    maxFrameBytes: 1_000_000,
    version: "test",
  };
}

/** Counts the timers and disk commits of each node of an idle cluster during one minute. */
async function idle(size: number): Promise<{ wakes: number; commits: number }[]> {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const network = new SimNetwork(clock, random.fork("network"));
  const clocks: CountingClock[] = [];
  const nodes: Node[] = [];
  for (let nodeId = 1; nodeId <= size; nodeId++) {
    const own = new CountingClock(clock);
    clocks.push(own);
    const world = {
      clock: own,
      random: random.fork(`node ${nodeId}`),
      network: network.host(`n${nodeId}`),
      disk: new SimDrive({ clock, random: random.fork(`drive ${nodeId}`) }).mount(),
      logger: silentLogger,
    };
    nodes.push(await clock.settle(startNode(configOf(nodeId), world)));
  }
  await clock.runFor(SETTLE_MS);
  const done = () =>
    nodes.map((node, i) => ({
      wakes: clocks[i]!.wakes,
      commits: node.inspect().store.stats.commits,
    }));
  const before = done();
  await clock.runFor(MINUTE_MS);
  const after = done();
  await clock.settle(Promise.all(nodes.map((node) => node.stop())));
  return after.map(({ wakes, commits }, i) => ({
    wakes: wakes - before[i]!.wakes,
    commits: commits - before[i]!.commits,
  }));
}

Deno.test("A single idle node wakes up at most twice a second, and once a minute for erasure, and writes nothing", async () => {
  const [node] = await idle(1);
  assert.ok(node!.wakes <= 120 + 1, `${node!.wakes} timers in a minute`);
  assert.equal(node!.commits, 0);
});

Deno.test("Each of three idle nodes wakes up for Raft ticks, pings and little else, and writes nothing", async () => {
  const ticksPerSecond = 20, pingsPerSecond = 4 * 4, elsePerSecond = 6;
  const most = 60 * (ticksPerSecond + pingsPerSecond + elsePerSecond);
  for (const { wakes, commits } of await idle(3)) {
    assert.ok(wakes <= most, `${wakes} timers in a minute`);
    assert.equal(commits, 0);
  }
});
