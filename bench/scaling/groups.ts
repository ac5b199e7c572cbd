/**
 * `deno task benchmarks groups [--groups N] [--members N] [--seconds N]`: measures the cost of many
 * consumer groups on one node. All members join concurrently and send a heartbeat every three
 * seconds, as Kafka clients do. Then one member of each group leaves.
 *
 * @module
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import type { GroupPage } from "../../server/protocols/http/api.ts";
import { ERROR_CODES } from "../../server/protocols/kafka/codec/mod.ts";
import type { KafkaConnection } from "../../server/protocols/kafka/client/mod.ts";
import { print, RealClock } from "../../world/real/mod.ts";
import { type Clock, sleep } from "../../world/mod.ts";
import { connectKafka, READY_TIMEOUT_MS, STOP_TIMEOUT_MS } from "../../tests/cluster/mod.ts";
import { cpuTimeUsOf, residentBytesOf } from "../../tests/process_usage.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    groups: { type: "string", default: "1000" },
    members: { type: "string", default: "5" },
    seconds: { type: "string", default: "30" },
  },
});
const GROUPS = Number(values.groups);
const MEMBERS = Number(values.members);
const MEASURED_MS = 1000 * Number(values.seconds);
/** The default of the Kafka clients. */
const HEARTBEAT_MS = 3000;
const SESSION_MS = 45_000;
const IDLE_MS = 5000;
const CONNECTING_AT_ONCE = 50;
const MIB = 1024 * 1024;
const TOPIC = "orders";

/** A consumer that only maintains its group membership. */
class Member {
  readonly #connection: KafkaConnection;
  readonly #groupId: string;
  readonly #clock: Clock;
  #memberId = "";
  #generationId = -1;
  isStable = false;
  isGone = false;
  heartbeats = 0;

  /** Number of session timeouts, which indicate that the benchmark itself was too slow. */
  removals = 0;

  constructor(connection: KafkaConnection, groupId: string, clock: Clock) {
    this.#clock = clock;
    this.#connection = connection;
    this.#groupId = groupId;
  }

  get #identity() {
    return {
      groupId: this.#groupId,
      memberId: this.#memberId,
      generationId: this.#generationId,
    };
  }

  async run(): Promise<void> {
    await sleep(this.#clock, Math.random() * HEARTBEAT_MS);
    while (!this.isGone) {
      if (!this.isStable) await this.join();
      await sleep(this.#clock, HEARTBEAT_MS);
      if (this.isGone) return;
      const { errorCode } = await this.#connection.ask("Heartbeat", 3, this.#identity);
      this.heartbeats++;
      if (errorCode !== ERROR_CODES.NONE) this.isStable = false;
    }
  }

  async join(): Promise<void> {
    while (!this.isStable) {
      const joined = await this.#connection.ask("JoinGroup", 5, {
        groupId: this.#groupId,
        memberId: this.#memberId,
        protocolType: "consumer",
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: 300_000,
        protocols: [{ name: "range", metadata: new Uint8Array(60) }],
      });
      this.#memberId = joined.memberId;
      if (joined.errorCode === ERROR_CODES.UNKNOWN_MEMBER_ID) {
        this.#memberId = "";
        this.removals++;
      } else if (joined.errorCode !== ERROR_CODES.MEMBER_ID_REQUIRED) {
        assert.equal(joined.errorCode, ERROR_CODES.NONE);
      }
      if (joined.errorCode !== ERROR_CODES.NONE) continue;
      this.#generationId = joined.generationId;
      const synced = await this.#connection.ask("SyncGroup", 3, {
        ...this.#identity,
        assignments: joined.members.map(({ memberId }, i) => ({
          memberId,
          assignment: assignmentOf(i),
        })),
      });
      this.isStable = synced.errorCode === ERROR_CODES.NONE;
    }
  }

  async leave(): Promise<void> {
    this.isGone = true;
    const members = [{ memberId: this.#memberId }];
    await this.#connection.ask("LeaveGroup", 3, { groupId: this.#groupId, members });
    this.#connection.close();
  }
}

/** One partition of {@link TOPIC}, in the consumer protocol's encoding. */
function assignmentOf(partition: number): Uint8Array {
  const name = new TextEncoder().encode(TOPIC);
  const head = [0, 0, 0, 0, 0, 1, 0, name.length];
  return Uint8Array.of(...head, ...name, 0, 0, 0, 1, 0, 0, 0, partition, 0, 0, 0, 0);
}

/** Returns the node's CPU time and memory. */
function usageOf(pid: number): { cpuMs: number; residentMb: number } {
  return {
    cpuMs: cpuTimeUsOf(pid) / 1000,
    residentMb: Math.round(residentBytesOf(pid) / MIB),
  };
}

async function untilStable(members: readonly Member[], clock: Clock): Promise<number> {
  const startMs = clock.nowMs();
  const isDone = () => members.every((member) => member.isStable || member.isGone);
  while (!isDone()) await sleep(clock, 50);
  return Math.round(clock.nowMs() - startMs);
}

async function measure(node: LocalNode): Promise<void> {
  const clock = new RealClock();
  const { clientPort } = node.options;
  await node.ready({ timeoutMs: READY_TIMEOUT_MS, isReady: (m) => m.current_leader !== null });
  const client = await WalrusClient.connect(node.clientAddress);
  await client.createTopic(TOPIC, { partitions: MEMBERS });
  const first = await connectKafka(clientPort);
  // All clients send this request first. It starts the coordinator.
  await first.ask("FindCoordinator", 2, { key: "group-0" });
  first.close();
  const pid = node.pid!;
  const show = (what: string, value: string) => print(`${what.padEnd(44)} ${value}`);
  show("memory before", `${usageOf(pid).residentMb} MB`);

  const members: Member[] = [];
  while (members.length < GROUPS * MEMBERS) {
    const count = Math.min(CONNECTING_AT_ONCE, GROUPS * MEMBERS - members.length);
    const some = await Promise.all(Array.from({ length: count }, () => connectKafka(clientPort)));
    for (const connection of some) {
      members.push(new Member(connection, `group-${members.length % GROUPS}`, clock));
    }
  }
  show(`memory with ${members.length} connections`, `${usageOf(pid).residentMb} MB`);

  const idleMs = usageOf(pid).cpuMs;
  await sleep(clock, IDLE_MS);
  const joining = usageOf(pid);
  const idleCores = (joining.cpuMs - idleMs) / IDLE_MS;
  show("CPU with idle connections", `${idleCores.toFixed(3)} cores`);
  for (const member of members) {
    member.run().catch((error) => {
      if (!member.isGone) throw error;
    });
  }
  const joinedMs = await untilStable(members, clock);
  const joined = usageOf(pid);
  show(`time to join ${GROUPS} groups`, `${joinedMs} ms`);
  show("CPU time to join", `${joined.cpuMs - joining.cpuMs} ms`);
  show("memory after joining", `${joined.residentMb} MB`);

  const heartbeats = () => members.reduce((sum, member) => sum + member.heartbeats, 0);
  await sleep(clock, 2 * HEARTBEAT_MS);
  const before = { ...usageOf(pid), heartbeats: heartbeats(), atMs: clock.nowMs() };
  await sleep(clock, MEASURED_MS);
  const after = { ...usageOf(pid), heartbeats: heartbeats(), atMs: clock.nowMs() };
  const seconds = (after.atMs - before.atMs) / 1000;
  const count = after.heartbeats - before.heartbeats;
  const cpuMs = after.cpuMs - before.cpuMs;
  show("heartbeats per second", (count / seconds).toFixed(0));
  show("CPU with heartbeats", `${(cpuMs / seconds / 1000).toFixed(3)} cores`);
  show("CPU time per heartbeat", `${(1000 * cpuMs / count).toFixed(0)} µs`);

  const leaving = usageOf(pid);
  await Promise.all(members.slice(0, GROUPS).map((member) => member.leave()));
  // The other members detect the rebalance at their next heartbeat.
  await sleep(clock, HEARTBEAT_MS);
  const leftMs = await untilStable(members, clock) + HEARTBEAT_MS;
  const left = usageOf(pid);
  show("time to rebalance all groups after a leave", `${leftMs} ms`);
  show("CPU time to rebalance", `${left.cpuMs - leaving.cpuMs} ms`);
  const removals = members.reduce((sum, member) => sum + member.removals, 0);
  show("session timeouts", `${removals}`);
  show("final memory", `${left.residentMb} MB`);

  const startMs = clock.nowMs();
  const { total } = await client.http<GroupPage>("GET /v1/groups");
  show(`time to list ${total} groups over HTTP`, `${Math.round(clock.nowMs() - startMs)} ms`);
  await client.close();
  for (const member of members) member.isGone = true;
}

const dataDir = await Deno.makeTempDir();
const [raftPort, clientPort] = findFreePorts(2) as [number, number];
const node: Readonly<LocalNode> = new LocalNode({ nodeId: 1, dataDir, raftPort, clientPort });
node.start();
try {
  await measure(node as LocalNode);
} finally {
  await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
  await Deno.remove(dataDir, { recursive: true });
}
Deno.exit(0);
