/**
 * Fault combinations that lose an acknowledged message unless the server follows a specific
 * replication rule (docs/internals/replication.md).
 *
 * @module
 */

import { ByteWriter } from "../../../world/mod.ts";
import { DEFAULT_TIMEOUTS } from "../../../server/common/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import { batchOf } from "../../../storage/mod.ts";
import { PRODUCED_TOPIC } from "../../checkers/kafka_producers.ts";
import type { MethodName } from "../rpc_tap.ts";
import type { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";
import type { Machine } from "../machine.ts";
import type { DiskCorruption } from "../damage/disk_corruption.ts";
import type { Shape } from "../shape.ts";

const { quorumStallMs } = DEFAULT_TIMEOUTS;

/** A fault that is triggered by a specific RPC message. */
export interface TriggeredFault {
  method: MethodName;
  /** Number of matching messages to skip first. */
  countdown: number;
  victim: "sender" | "receiver";
  delayMs: number;
  act: (victim: Machine) => void;
}

/** Dependencies of {@link CombinedFaults}. */
export interface CombinedFaultTools {
  clock: SimClock;
  network: SimNetwork;
  random: SeededRandom;
  shape: Shape;
  machines: readonly Machine[];
  corruption: DiskCorruption;
  isRunning: () => boolean;
  note: (fault: string, details?: string) => void;
  crash: (machine: Machine, mode?: "lost") => void;
  kill: (machine: Machine, downMs?: number) => void;
  /** Drops Raft messages to these machines for the given time. */
  blockIncoming: (machines: readonly Machine[], forMs: number) => void;
  slowDown: (machine: Machine, options: { forMs: number; rate: number }) => void;
  cutFor: (
    left: string[],
    right: string[],
    options: { bothWays: boolean; forMs?: number },
  ) => void;
  ambush: (ambush: TriggeredFault) => void;
  callOff: (act: TriggeredFault["act"]) => void;
}

/** Injects multi-step faults. The nemesis owns one instance and calls it. */
export class CombinedFaults {
  readonly #tools: CombinedFaultTools;
  #isDelayingAppends = false;

  constructor(tools: CombinedFaultTools) {
    this.#tools = tools;
  }

  /**
   * Isolates the leader of an open segment from all nodes except one of its replicas. Neither of
   * the two receives new metadata. The leader's clock almost stops, so its lease doesn't expire.
   * Meanwhile, other nodes seal the segment. Sometimes the replica loses power right after it is
   * fenced.
   */
  isolateWriter(): void {
    const random = this.#tools.random;
    const { machines, clock } = this.#tools;
    const open = this.#openSegment();
    if (open === null || open.replicas.length < 2) return;
    const [writer, ...followers] = open.replicas;
    const follower = random.pick(followers);
    const pair = [machines[writer! - 1]!, machines[follower - 1]!];
    const others = machines.filter((machine) => !pair.includes(machine)).map(({ host }) => host);
    this.#tools.note("isolateWriter", `${pair[0]!.host} with ${pair[1]!.host}`);
    const forMs = random.between(1500, 5000);
    this.#tools.blockIncoming(pair, forMs);
    this.#tools.slowDown(pair[0]!, { forMs, rate: 0.05 });
    this.#tools.cutFor([pair[0]!.host], others, { bothWays: random.chance(0.8), forMs });
    if (random.chance(0.5)) return;
    const act = (victim: Machine) => victim === pair[1] && this.#tools.crash(victim, "lost");
    for (let n = 0; n < 3; n++) {
      const delayMs = random.between(0.1, 6);
      this.#tools.ambush({ method: "fence", countdown: n, victim: "receiver", delayMs, act });
    }
    clock.after(forMs, () => this.#tools.callOff(act));
  }

  /**
   * Makes a replica lose its fence (see uncertain replicas in docs/internals/failover.md):
   *
   * 1. The leader of an open segment is considered dead, but is still connected to one of its
   *    replicas.
   * 2. That replica acknowledges a fence, then loses power and with it the fence.
   * 3. The other replica's response arrives late, so the recovery still counts the first response.
   */
  forgetFence(): void {
    const random = this.#tools.random;
    const { machines, clock, network } = this.#tools;
    const open = this.#openSegment();
    if (open === null || open.replicas.length !== 3) return;
    const at = (id: number | undefined) => machines[id! - 1]!;
    const writer = at(open.replicas[0]);
    const corrupt = open.replicas.slice(1).find((id) =>
      id === this.#tools.corruption.victim?.nodeId
    );
    const forgetful = at(corrupt ?? random.pick(open.replicas.slice(1)));
    const late = at(open.replicas.find((id) => at(id) !== writer && at(id) !== forgetful));
    if (!this.#tools.corruption.mayCorrupt(forgetful)) return;
    this.#tools.note("forgetFence", `${writer.host} with ${forgetful.host}, late ${late.host}`);
    const forMs = random.between(2500, 5000);
    this.#tools.blockIncoming([writer], forMs);
    // The leader's lease must last until then, but the leader must still reconnect to its replica.
    this.#tools.slowDown(writer, { forMs, rate: 0.4 });
    const others = machines.filter((machine) => machine !== writer && machine !== forgetful);
    this.#tools.cutFor([writer.host], others.map(({ host }) => host), { bothWays: true, forMs });
    const act = (victim: Machine) => {
      if (victim === late) {
        const lateMs = random.between(300, 1500);
        for (const { host } of machines) {
          if (host !== late.host) network.stall(late.host, host, lateMs);
        }
      } else if (victim === forgetful && victim.state === "up") {
        // Sometimes the replica has responded by then.
        clock.after(random.between(15, 80), () => {
          if (!this.#tools.isRunning() || !this.#tools.corruption.mayCorrupt(forgetful)) return;
          this.#tools.crash(forgetful, "lost");
          if (this.#tools.corruption.flipIn(forgetful, fenceOf(open))) {
            this.#tools.note("forget fence", forgetful.host);
          }
        });
      }
    };
    for (let n = 0; n < 3; n++) {
      this.#tools.ambush({ method: "fence", countdown: n, victim: "receiver", delayMs: 0, act });
    }
    clock.after(forMs, () => this.#tools.callOff(act));
  }

  /**
   * Makes one follower lag. Then the other follower, which the leader needed for its write quorum,
   * loses power, and the leader is killed.
   */
  forgetWrites(): void {
    const random = this.#tools.random;
    const { machines, network, clock } = this.#tools;
    const open = this.#openSegment();
    if (open === null || open.replicas.length < 3) return;
    const [writer, forgetful, ...laggingReplicas] = random.chance(0.5)
      ? open.replicas
      : [open.replicas[0]!, ...open.replicas.slice(1).reverse()];
    const at = (id: number | undefined) => machines[id! - 1]!;
    this.#tools.note("forgetWrites", `${at(writer).host} and ${at(forgetful).host}`);
    const lagMs = random.between(20, 400);
    for (const laggard of laggingReplicas) network.cut(at(writer).host, at(laggard).host);
    clock.after(lagMs, () => {
      if (this.#tools.isRunning()) {
        this.#tools.crash(at(forgetful), "lost");
        this.#tools.kill(at(writer), random.between(1000, 6000));
      }
      for (const laggard of laggingReplicas) network.heal(at(writer).host, at(laggard).host);
    });
  }

  /**
   * Delivers appends beyond the sealed length while the next leader reads the sealed segment:
   *
   * 1. The leader's appends are delayed at one follower, and slightly later at the other, which
   *    receives no metadata.
   * 2. The leader has no write quorum, and seals the segment before those appends.
   * 3. The second follower has exactly the sealed length, and is queried for producer, queue or
   *    abort state.
   * 4. The delayed appends arrive there during that read.
   */
  lateAppends(): void {
    const { clock, machines, random, shape } = this.#tools;
    const open = this.#openSegment(PRODUCED_TOPIC);
    if (open === null || open.replicas.length !== 3 || this.#isDelayingAppends) return;
    // Leadership rotates, so the replica after the leader probably leads next, and queries the
    // other one.
    const inTurn = open.replicas.toSorted((a, b) => a - b).map((id) => machines[id - 1]!);
    const at = inTurn.findIndex(({ nodeId }) => nodeId === open.replicas[0]);
    const short = inTurn[(at + 1) % 3]!;
    const late = inTurn[(at + 2) % 3]!;
    if (late.state !== "up" || late.node!.inspect().raft.role === "leader") return;
    this.#tools.note("lateAppends", `${short.host} and ${late.host}`);
    this.#isDelayingAppends = true;
    const forMs = quorumStallMs + 1500;
    const deliverToShort = delayAppends(short);
    let deliver = () => {};
    clock.after(random.between(0, 100), () => deliver = delayAppends(late));
    clock.after(quorumStallMs - 100, () => this.#tools.blockIncoming([late], 1000));
    const act = (victim: Machine) => {
      if (victim !== late) return;
      this.#tools.callOff(act);
      this.#tools.note("appends during a sealed read", late.host);
      // The read must last until the appends are written.
      late.drive.extraReadSteps = 8;
      clock.after(random.between(1, 2) * shape.latencyMs.max, deliver);
    };
    for (const method of ["producers", "queues", "aborts"] as const) {
      for (let n = 0; n < 3; n++) {
        this.#tools.ambush({ method, countdown: 0, victim: "receiver", delayMs: 0, act });
      }
    }
    clock.after(forMs, () => {
      deliver();
      deliverToShort();
      late.drive.extraReadSteps = 0;
      this.#tools.callOff(act);
      this.#isDelayingAppends = false;
    });
  }

  /**
   * Returns the latest open segment of a topic (default: a random one) on any running node. The
   * leader is the first replica.
   */
  #openSegment(
    name = this.#tools.random.pick(this.#tools.shape.topics),
  ): { topic: string; segment: number; replicas: readonly number[] } | null {
    const { machines } = this.#tools;
    const states = machines.map(({ node }) => node?.inspect().metadata.partitions.get(name));
    const newest = states.filter((topic) => topic !== undefined)
      .sort((a, b) => openSegmentOf(b).number - openSegmentOf(a).number)[0];
    const open = newest?.segments.at(-1);
    if (!open) return null;
    const replicas = [open.leader, ...open.replicas.filter((id) => id !== open.leader)];
    return { topic: name, segment: open.number, replicas };
  }
}

/**
 * Delays the appends that a machine receives, as a slow link would. Other messages pass, so its
 * connections stay alive. Returns a function that delivers the appends in order and ends the delay.
 */
function delayAppends(machine: Machine): () => void {
  const { node } = machine;
  if (node === null || machine.state !== "up") return () => {};
  const { replicas } = node.inspect().segments;
  const held: (() => void)[] = [];
  replicas.append = (from, append) => {
    const batch = { ...append.batch, bytes: append.batch.bytes.slice() };
    return new Promise((resolve) =>
      held.push(() => resolve(replicas.append(from, { ...append, batch })))
    );
  };
  return () => {
    Reflect.deleteProperty(replicas, "append");
    if (machine.node === node) {
      for (const deliver of held.splice(0)) deliver();
    }
  };
}

/** The bytes of a segment's fence on disk (server/replication/follower/fences.ts). */
function fenceOf(target: { topic: string; segment: number }): Uint8Array {
  return batchOf(new ByteWriter().string(target.topic).u32(target.segment).u8(0).view).bytes
    .slice();
}
