/**
 * Directed tests of when a failover happens, when it doesn't, and which responses the old leader
 * may still send. Each situation covers one failure detection rule
 * (docs/internals/failover.md), and has a planted bug.
 *
 * `deno run -A tests/sim/replication/failovers.ts NAME SEEDS` runs one situation with the given
 * number of seeds.
 *
 * @module
 */

// deno-lint-ignore-file no-console
import assert from "node:assert/strict";
import { DEFAULT_TIMEOUTS } from "../../../server/common/mod.ts";
import { decodeMessage, type Message } from "../../../raft/mod.ts";
import { openSegmentOf, type SegmentInfo } from "../../../server/metadata/mod.ts";
import { FRAME_HEADER_BYTES } from "../../../server/rpc/frame.ts";
import { SimClient } from "../clients/client.ts";
import { type DirectedCluster, startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { Machine } from "../machine.ts";
import { framesIn, joinFrames } from "../rpc_tap.ts";
import type { Fetched } from "../clients/fetched.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";

const { leaseMs, processPauseMs } = DEFAULT_TIMEOUTS;

/**
 * Maximum failover time after a closed port is detected, in milliseconds. It is shorter than any
 * timeout.
 */
const QUICK_MS = 150;
/** Long enough for connections, elections and repairs after a fault. */
const SETTLE_MS = 3000;

/** A pending request. `response` is `null` until the response arrives. */
interface Pending<T> {
  response: T | null;
}

function pending<T>(request: Promise<T>): Pending<T> {
  const sent: Pending<T> = { response: null };
  request.then((response) => sent.response = response, () => {});
  return sent;
}

/** A cluster with a topic that has one message, which a `GET` has consumed. */
class Scene {
  cluster!: DirectedCluster;
  topic = "";
  /** The topic's initial leader, and all other nodes. */
  leader!: Machine;
  others!: Machine[];
  /** Raft messages that match this predicate are dropped. */
  isLost: (message: Message) => boolean = () => false;

  /** Creates a scene. `role` is the Raft role of the topic's leader. */
  static async of(seed: number, role: "leads" | "follows", nodes = 3): Promise<Scene> {
    const scene = new Scene();
    const { ask, ...cluster } = await startedCluster(`failovers ${seed}`, {
      nodes,
      shape: { maxSegmentEntries: 1000, monitorCheckMs: 10_000, replicationFactor: 3 },
      onBytes: (_machine, remote, bytes) => scene.#filter(remote, bytes),
    });
    scene.cluster = cluster;
    for (let i = 0; i === 0 || (scene.leader === scene.raftLeader) !== (role === "leads"); i++) {
      assert.ok(i < 100, `no topic gets a leader that ${role}`);
      scene.topic = `t${i}`;
      assert.equal(await ask(`REGISTER ${scene.topic}`), "OK");
      scene.leader = cluster.machines[JSON.parse(await ask(`STATE t${i}`)).leader_node - 1]!;
    }
    scene.others = cluster.machines.filter((machine) => machine !== scene.leader);
    assert.equal(await ask(`PUT ${scene.topic} first`), "OK");
    assert.equal(await ask(`GET ${scene.topic}`), "OK first");
    await scene.wait(1000 + 37 * seed % 250);
    return scene;
  }

  get otherHosts(): string[] {
    return this.others.map(({ host }) => host);
  }

  /** The running Raft leader of the latest term, if any. */
  get raftLeader(): Machine | undefined {
    const raftOf = ({ node }: Machine) => node?.inspect().raft;
    return this.cluster.machines.filter((machine) => raftOf(machine)?.role === "leader")
      .sort((a, b) => raftOf(b)!.term - raftOf(a)!.term)[0];
  }

  /** The topic's open segment, according to a node other than the initial leader. */
  get segment(): SegmentInfo {
    return openSegmentOf(this.others[0]!.node!.inspect().metadata.partitions.get(this.topic)!);
  }

  get isTakenOver(): boolean {
    return this.segment.isSealing || this.segment.leader !== this.leader.nodeId;
  }

  wait(ms: number): Promise<void> {
    return this.cluster.clock.runFor(ms);
  }

  /** Waits for a condition. Returns the elapsed time. */
  async until(condition: () => boolean): Promise<number> {
    const { clock } = this.cluster;
    const startMs = clock.nowMs();
    await clock.runUntil(condition, { maxMs: STEP_MS_MAX });
    return clock.nowMs() - startMs;
  }

  /** Waits until a second message is appended in the next segment. Returns the elapsed time. */
  async takeOver(): Promise<number> {
    const { clock, connect } = this.cluster;
    const startMs = clock.nowMs();
    await this.until(() => this.segment.leader !== this.leader.nodeId);
    assert.equal(await (await connect(this.others[0]!.host))(`PUT ${this.topic} second`), "OK");
    return clock.nowMs() - startMs;
  }

  /** Sends a text request to the initial leader. */
  async send(request: string): Promise<Pending<string>> {
    const client = await this.cluster.clock.settle(
      SimClient.connect(this.cluster, "client", this.leader.host),
    );
    return pending(client.ask((out) => out.addTextFrame(request)));
  }

  /** Fetches from the initial leader, as a consumer that has read the first message. */
  async fetch(waitMs = 0): Promise<Pending<Fetched>> {
    return pending((await this.#connectKafka()).fetch(this.topic, 1, { waitMs }));
  }

  /** Requests the latest offset from the initial leader. */
  async listOffsets(): Promise<Pending<{ errorCode: number }>> {
    const topics = [{ name: this.topic, partitions: [{ partitionIndex: 0, timestamp: -1 }] }];
    const response = (await this.#connectKafka()).ask("ListOffsets", 7, { topics });
    return pending(response.then(({ topics }) => topics[0]!.partitions[0]!));
  }

  /** The high watermark in the response to {@link fetch}. */
  async highWatermark(): Promise<number> {
    const sent = await this.fetch();
    await this.until(() => sent.response !== null);
    return sent.response!.highWatermark;
  }

  #connectKafka(): Promise<SimKafkaClient> {
    const { cluster, leader } = this;
    return cluster.clock.settle(SimKafkaClient.connect(cluster, "client", leader.host));
  }

  /** Pauses the initial leader's process for the given time. */
  async pauseLeader(ms: number): Promise<void> {
    this.leader.pause();
    await this.wait(ms);
    this.leader.resume();
  }

  #filter(remote: string, bytes: Uint8Array): Uint8Array {
    const frames = remote.startsWith("n") ? framesIn(bytes) : null;
    const kept = frames?.filter((frame) =>
      frame.method !== "raft" ||
      !this.isLost(decodeMessage(frame.bytes.subarray(FRAME_HEADER_BYTES)))
    );
    return kept === undefined || kept.length === frames!.length ? bytes : joinFrames(kept);
  }
}

function assertWithin(tookMs: number, minMs: number, maxMs: number): void {
  assert.ok(tookMs >= minMs && tookMs <= maxMs, `${tookMs} ms, and not ${minMs} to ${maxMs}`);
}

const eitherRole = (seed: number) => seed % 2 === 0 ? "leads" : "follows";

/**
 * The test name and the steps of each situation. The steps return the scene, which the caller shuts
 * down.
 */
export const SITUATIONS = {
  killed: ["A killed process fails over immediately", async (seed) => {
    const scene = await Scene.of(seed, eitherRole(seed));
    scene.leader.kill();
    assertWithin(await scene.takeOver(), 0, QUICK_MS);
    return scene;
  }],

  silent: ["An unresponsive host fails over after a second", async (seed) => {
    const scene = await Scene.of(seed, eitherRole(seed));
    scene.cluster.network.partition([scene.leader.host], scene.otherHosts);
    assertWithin(await scene.takeOver(), 750, 1200);
    return scene;
  }],

  rejected: [
    "A leader behind a firewall reports no stale high watermark after a failover",
    async (seed) => {
      const scene = await Scene.of(seed, eitherRole(seed));
      assert.equal(await scene.highWatermark(), 1);
      scene.cluster.network.firewall(scene.leader.host, scene.otherHosts);
      assertWithin(await scene.takeOver(), 0, QUICK_MS);
      const get = await scene.send(`GET ${scene.topic}`);
      const latest = await scene.listOffsets();
      assert.notEqual(await scene.highWatermark(), 1);
      await scene.wait(7000);
      assert.match(get.response!, /^ERR unavailable/);
      assert.equal(latest.response?.errorCode, ERROR_CODES.NOT_LEADER_OR_FOLLOWER);
      return scene;
    },
  ],

  livingLeader: [
    "A leader that is considered dead cannot append with one follower",
    async (seed) => {
      const scene = await Scene.of(seed, "follows", 5);
      const { leader, raftLeader } = scene;
      const near = scene.segment.replicas.find((id) =>
        id !== leader.nodeId && id !== raftLeader!.nodeId
      );
      scene.others = scene.others.filter(({ nodeId }) => nodeId !== near);
      // That replica learns of the seal only through the fence.
      scene.isLost = ({ to }) => to === near;
      scene.cluster.network.firewall(leader.host, scene.otherHosts);
      assertWithin(await scene.until(() => scene.segment.leader !== leader.nodeId), 0, QUICK_MS);
      const sent = await scene.send(`PUT ${scene.topic} behind the seal`);
      await scene.wait(7000);
      assert.match(sent.response!, /^ERR/);
      return scene;
    },
  ],

  lateResponse: [
    "The response to an earlier leadership check does not confirm a high watermark",
    async (seed) => {
      const scene = await Scene.of(seed, "follows");
      const { leader: { host, nodeId }, cluster: { network }, otherHosts } = scene;
      for (const other of otherHosts) network.cut(other, host);
      const early = await scene.listOffsets();
      await scene.wait(5);
      // The response is in flight, and no message follows it.
      scene.isLost = ({ to }) => to === nodeId;
      network.partition([host], otherHosts);
      await scene.takeOver();
      const late = await scene.listOffsets();
      await scene.wait(5);
      // On a slow link, the response arrives before the larger fence request on the other
      // connection.
      network.limit(scene.raftLeader!.host, host, { bytesPerSecond: 50_000 });
      network.heal(scene.raftLeader!.host, host);
      await scene.wait(5);
      assert.equal(early.response?.errorCode, ERROR_CODES.NONE);
      assert.notEqual(late.response?.errorCode, ERROR_CODES.NONE);
      return scene;
    },
  ],

  unanswered: [
    "Consumers receive a new message while their leadership check is pending",
    async (seed) => {
      const scene = await Scene.of(seed, "follows");
      scene.isLost = ({ type }) => type === "ReadRequest";
      const get = await scene.send(`GET ${scene.topic}`);
      const fetch = await scene.fetch(5000);
      await scene.wait(30);
      await scene.send(`PUT ${scene.topic} second`);
      await scene.wait(QUICK_MS);
      assert.deepEqual([get.response, fetch.response?.values], ["OK second", ["second"]]);
      return scene;
    },
  ],

  manyPartitions: [
    "One leadership check confirms that all partitions of a topic are empty",
    async (seed) => {
      const scene = await Scene.of(seed, "follows");
      const { administer, connect, network } = scene.cluster;
      await administer((broker) => broker.createTopic("wide", { partitions: 3, settings: {} }));
      await scene.wait(100);
      let questions = 0;
      scene.isLost = ({ type }) => type === "ReadRequest" && ++questions < 0;
      const ask = await connect(scene.leader.host);
      assert.deepEqual([await ask("GET wide"), questions], ["EMPTY", 1]);
      // The node receives no Raft messages. Its RPCs to the other leaders work, and its stale
      // metadata still names it the leader of one partition.
      const { partitions } = scene.leader.node!.inspect().metadata;
      const own = ["wide", "wide/1", "wide/2"]
        .find((name) => openSegmentOf(partitions.get(name)!).leader === scene.leader.nodeId)!;
      scene.isLost = ({ to }) => to === scene.leader.nodeId;
      const end = network.firewall(scene.leader.host, scene.otherHosts);
      await scene.takeOver();
      const name = own === "wide" ? "wide/0" : own;
      assert.equal(await (await connect(scene.others[0]!.host))(`PUT ${name} new`), "OK");
      end();
      await scene.wait(400);
      assert.notEqual(await ask("GET wide"), "EMPTY");
      return scene;
    },
  ],

  notReady: [
    "A node keeps its leadership while only new connections to it are refused",
    async (seed) => {
      const scene = await Scene.of(seed, eitherRole(seed));
      const { leader: { host }, cluster: { network }, otherHosts } = scene;
      const ends = otherHosts.map((other) => network.refuse(other, host));
      for (const other of otherHosts) network.resetFrom(other, host);
      await scene.wait(400);
      ends.forEach((end) => end());
      await scene.wait(SETTLE_MS);
      assert.ok(!scene.isTakenOver, "its own connections were open");
      // Connections are accepted again. Resets alone don't indicate a closed port.
      for (const other of otherHosts) network.resetBetween(other, host);
      await scene.wait(SETTLE_MS);
      assert.ok(!scene.isTakenOver, "it was heard after the refusals");
      return scene;
    },
  ],

  oneWitness: ["A firewall between two nodes changes no leader", async (seed) => {
    for (const role of ["leads", "follows"] as const) {
      const scene = await Scene.of(seed, role);
      const raftLeader = scene.raftLeader!;
      const other = role === "leads" ? scene.others.at(-1)! : scene.leader;
      const end = scene.cluster.network.firewall(raftLeader.host, [other.host]);
      await scene.wait(400);
      end();
      await scene.wait(SETTLE_MS);
      assert.ok(scene.raftLeader === raftLeader, "Raft has the same leader");
      assert.ok(!scene.isTakenOver, "the topic has the same leader");
      if (role === "follows") return scene;
      scene.cluster.finish();
    }
    assert.fail();
  }],

  manyVoters: ["Five voters elect a new leader on the first attempt", async (seed) => {
    const scene = await Scene.of(seed, "leads", 5);
    const { machines, network } = scene.cluster;
    network.options.latencyMsMax = 2;
    for (let round = 0; round < 10; round++) {
      const old = scene.raftLeader!;
      const others = machines.filter((machine) => machine !== old).map(({ host }) => host);
      const end = network.firewall(old.host, others);
      assertWithin(await scene.until(() => scene.raftLeader !== old), 0, QUICK_MS);
      end();
      await scene.wait(700);
    }
    return scene;
  }],

  newTerm: [
    "A lease expires if a node has contact with a new Raft leader but receives no entries",
    async (seed) => {
      const scene = await Scene.of(seed, "leads");
      const { leader, topic } = scene;
      const end = scene.cluster.network.firewall(leader.host, scene.otherHosts);
      await scene.takeOver();
      scene.isLost = ({ to, type }) =>
        to === leader.nodeId && (type === "AppendRequest" || type === "SnapshotChunk");
      end();
      await scene.wait(leaseMs + 200);
      const { raft, segments } = leader.node!.inspect();
      assert.equal(raft.leader, scene.raftLeader!.nodeId);
      assert.equal(segments.leaderSegment(topic)?.writer.hasLease, false);
      return scene;
    },
  ],

  standstill: [
    "Process pauses cause no failover unless they are long or repeated",
    async (seed) => {
      const scene = await Scene.of(seed, "follows");
      for (const ms of [1000, 1200, 2000]) {
        await scene.pauseLeader(ms);
        await scene.wait(SETTLE_MS);
        assert.ok(!scene.isTakenOver, `after ${ms} ms`);
      }
      if (seed % 2 === 0) await scene.wait(60_000);
      scene.leader.pause();
      const limitMs = seed % 2 === 0 ? processPauseMs : 1000;
      assertWithin(await scene.until(() => scene.isTakenOver), limitMs - 250, limitMs + QUICK_MS);
      return scene;
    },
  ],

  lateElection: [
    "A newly elected Raft leader probes the host of an unresponsive node",
    async (seed) => {
      const scene = await Scene.of(seed, "leads");
      scene.isLost = () => true;
      scene.cluster.clock.after(1000, () => scene.isLost = () => false);
      // The response to the probe is delayed.
      scene.cluster.network.options.latencyMsMin = 10;
      scene.cluster.network.options.latencyMsMax = 10;
      await scene.pauseLeader(2000);
      assert.ok(scene.raftLeader !== scene.leader);
      await scene.wait(SETTLE_MS);
      assert.ok(!scene.isTakenOver);
      return scene;
    },
  ],

  noNewSegment: ["A paused process is assigned no new segment", async (seed) => {
    const scene = await Scene.of(seed, "follows");
    const ask = await scene.cluster.connect(scene.raftLeader!.host);
    scene.leader.pause();
    await scene.wait(1000);
    for (const topic of ["a", "b", "c", "d"]) {
      assert.equal(await ask(`REGISTER ${topic}`), "OK");
      const partition = scene.raftLeader!.node!.inspect().metadata.partitions.get(topic)!;
      assert.notEqual(openSegmentOf(partition).leader, scene.leader.nodeId);
    }
    return scene;
  }],
} as const satisfies Record<string, readonly [string, (seed: number) => Promise<Scene>]>;

/** One of {@link SITUATIONS}. */
export type SituationName = keyof typeof SITUATIONS;

/** Runs a situation with one seed. Rejects if the cluster doesn't behave as expected. */
export async function runSituation(name: SituationName, seed: number): Promise<void> {
  (await SITUATIONS[name][1](seed)).cluster.finish();
}

if (import.meta.main) {
  const [name, seeds] = Deno.args;
  for (let seed = 1; seed <= Number(seeds); seed++) {
    await runSituation(name as SituationName, seed).catch((error) => {
      console.log(`Seed ${seed} fails: ${error.stack}`);
      Deno.exit(1);
    });
  }
}
