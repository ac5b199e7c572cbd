/**
 * Keeps every sealed segment on as many nodes as it should be, and removes drained nodes. Runs on the Raft leader's
 * node (spec/DESIGN.md §6, "Repair"; §7, "Remove").
 *
 * @module
 */

import { majorityOf, type RaftNode } from "../../raft/mod.ts";
import { assert, type Clock, type Logger } from "../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  REQUEST_TIMEOUT_MS,
  segmentSubject,
} from "../common/mod.ts";
import { type Change, type Metadata, segmentOf } from "../metadata/mod.ts";
import { CallTimeoutError } from "../rpc/mod.ts";
import {
  BUCKET,
  type Digest,
  isSameDigest,
  type SegmentTarget,
  targetOf,
} from "../replication/mod.ts";
import { hasSealed, RepairList } from "./repair_list.ts";
import type { RepairStep, RepairView } from "./repair_plan.ts";

/** How often repair looks for work, milliseconds. */
const CHECK_MS = 1000;
/** Segments that are repaired at the same time. It is low, so that clients aren't slowed down. */
const REPAIRS_MAX = 2;
/** After a copy from the bucket has failed, other sources come first for so long, milliseconds. */
const BUCKET_AVOIDED_MS = 60_000;

/** What repair asks of all replicas, this node's own included. */
export interface RepairLink {
  complete: (
    node: number,
    target: SegmentTarget,
    options: { from: number; end: number },
  ) => Promise<void>;
  digest: (node: number, target: SegmentTarget) => Promise<Digest>;
}

/** What a repair is made from. */
export interface RepairParts extends Omit<RepairView, "bucket"> {
  nodeId: number;
  raft: RaftNode;
  metadata: Metadata;
  link: RepairLink;
  hasBucket?: boolean;
  jobs: BackgroundJobs;
  clock: Clock;
  logger: Logger;
}

/** For `METRICS`. */
export interface RepairProgress {
  running: number;
  copied: number;
  dropped: number;
  failed: number;
}

/** One per node. It acts only on the Raft leader's node. */
export class Repair {
  readonly #parts: RepairParts;
  /** ⛔ The way back from the bucket comes last: it may take days, and the replicas of a lost node must not wait for that. */
  readonly #lists = [new RepairList()];
  readonly #running: Set<string> = new Set();
  /** Its subjects are segments. */
  readonly #job: BackgroundJob;
  readonly #removalJob: BackgroundJob;
  readonly #progress: RepairProgress = { running: 0, copied: 0, dropped: 0, failed: 0 };
  #bucketFailedMs = -Infinity;
  #isRemoving = false;
  #isStopped = false;

  constructor(parts: RepairParts) {
    this.#parts = parts;
    // `check` fails already for missing replicas, and for a node that is being removed. These notes add the reason.
    this.#job = parts.jobs.register({
      name: "repair",
      impact: "replicas are not copied or dropped",
      advice: "It is retried. Usually a disk is full, or the source is damaged",
      severity: "note",
    });
    this.#removalJob = parts.jobs.register({
      name: "node-removal",
      impact: "a drained node can't leave the cluster",
      advice: "Start or remove the nodes that are down",
      severity: "note",
    });
    if (parts.hasBucket) this.#lists.push(new RepairList({ isOfReleased: true }));
  }

  start(): void {
    this.#job.every(CHECK_MS, () => this.#check());
  }

  stop(): void {
    this.#isStopped = true;
    this.#job.stop();
    this.#removalJob.stop();
  }

  /**
   * Metadata changed; `null`: anything may have. It is also `null` when this node begins or ceases to lead Raft. While
   * another node leads, changes aren't collected: the list would grow with every partition that ever existed.
   */
  changed(change: Change | null): void {
    const { metadata, raft } = this.#parts;
    if (change !== null) {
      if (!raft.isLeader || change.kind !== "partition") return;
      // Only sealed segments are repaired. Thousands of partitions without any may be created or deleted at once.
      if (!hasSealed(metadata.state.partitions.get(change.partition))) return;
    }
    for (const list of this.#lists) list.changed(change);
  }

  get progress(): RepairProgress {
    return { ...this.#progress, running: this.#running.size };
  }

  #check(): void {
    if (!this.#parts.raft.isLeader) {
      this.#job.retain(() => false);
      return this.#removalJob.reset();
    }
    this.#repair();
    let failed: Set<string> | undefined;
    this.#job.retain((subject) => {
      failed ??= new Set(this.#lists.flatMap((list) => [...list.failures()].map(segmentSubject)));
      return failed.has(subject);
    });
    if (!this.#isRemoving) this.#removeDrained();
  }

  #repair(): void {
    const { clock, hasBucket, isLive, isLost, metadata } = this.#parts;
    const limits = { limit: REPAIRS_MAX, nowMs: clock.nowMs() };
    const isFailing = limits.nowMs - this.#bucketFailedMs < BUCKET_AVOIDED_MS;
    const bucket = hasBucket ? isFailing ? "failing" : "good" : undefined;
    for (const list of this.#lists) {
      for (const step of list.steps(metadata.state, { isLive, isLost, bucket }, limits)) {
        if (this.#running.size < REPAIRS_MAX) this.#run(step, list);
      }
    }
  }

  async #run(step: RepairStep, list: RepairList): Promise<void> {
    const name = segmentSubject(step);
    if (this.#running.has(name)) return;
    this.#running.add(name);
    let isDone = false;
    try {
      await this.#job.track(step.kind === "copy" ? this.#copy(step) : this.#drop(step), name);
      isDone = true;
      list.done(step);
    } catch (error) {
      const isSlow = error instanceof CallTimeoutError;
      list.failed(step, { nowMs: this.#parts.clock.nowMs(), isSlow });
      if (step.kind === "copy" && step.from === BUCKET) {
        this.#bucketFailedMs = this.#parts.clock.nowMs();
      }
      this.#progress.failed++;
    } finally {
      this.#running.delete(name);
    }
    // Start the next repair at once. Otherwise it would take minutes to remove a node with a thousand small segments.
    // A failed repair waits for the next check.
    if (isDone && !this.#isStopped && this.#parts.raft.isLeader) this.#repair();
  }

  /** Copies a segment to another node, and compares both replicas. Registers the copy only if they are equal. */
  async #copy(step: RepairStep & { kind: "copy" }): Promise<void> {
    const { link, logger, metadata } = this.#parts;
    const { end, expectedChanges, target } = this.#sealed(step);
    await link.complete(step.node, target, { from: step.from, end });
    const [original, copy] = await Promise.all([
      link.digest(step.from, target),
      link.digest(step.node, target),
    ]);
    if (original.length !== end || !isSameDigest(original, copy)) {
      throw new Error(
        `the copy on node ${step.node} (${
          describe(copy)
        }) differs from that on node ${step.from} (${
          describe(original)
        }), which should have ${end} records`,
      );
    }
    const command = { kind: "addReplica" as const, ...target, node: step.node, expectedChanges };
    await metadata.propose(command, { timeoutMs: REQUEST_TIMEOUT_MS });
    this.#progress.copied++;
    logger.log("info", "segment copied", {
      ...target,
      from: step.from === BUCKET ? "bucket" : step.from,
      to: step.node,
    });
  }

  /**
   * ⛔ Drops a replica only when a majority of all others, and at least one, have the segment whole. Their answers may
   * be outdated when the drop is committed, since this node may have been paused, or may no longer lead Raft. But
   * `expectedChanges` makes sure that no other repair was committed in between: another Raft leader may have relied on
   * the very replica that this one drops (spec/DECISIONS.md, 28).
   */
  async #drop(step: RepairStep & { kind: "drop" }): Promise<void> {
    const { link, metadata } = this.#parts;
    const { end, expectedChanges, target } = this.#sealed(step);
    const digests = await Promise.allSettled(step.keepers.map((node) => link.digest(node, target)));
    const whole = digests.flatMap((digest) => digest.status === "fulfilled" ? [digest.value] : [])
      .filter((digest) => digest.length === end);
    if (
      whole.length < majorityOf(step.keepers.length) ||
      !whole.every((d) => isSameDigest(d, whole[0]!))
    ) {
      throw new Error(`only ${whole.length} of nodes ${step.keepers.join(", ")} hold it whole`);
    }
    const command = { kind: "dropReplica" as const, ...target, node: step.node, expectedChanges };
    await metadata.propose(command, { timeoutMs: REQUEST_TIMEOUT_MS });
    this.#progress.dropped++;
  }

  /** A drained node without replicas first loses its vote, then leaves metadata, then Raft's configuration. */
  async #removeDrained(): Promise<void> {
    const { metadata } = this.#parts, job = this.#removalJob;
    this.#isRemoving = true;
    await job.run(() => this.#removeUnregistered());
    job.retain((subject) => [...metadata.state.draining].some((id) => subject === `node ${id}`));
    for (const id of metadata.state.draining) {
      if (holdsAnything(metadata, id)) continue;
      // If one node can't be removed before another one is gone, it must not block that one.
      await job.run(() => this.#removeOne(id), `node ${id}`);
    }
    this.#isRemoving = false;
  }

  async #removeUnregistered(): Promise<void> {
    const { logger, metadata, raft } = this.#parts;
    const timeoutMs = REQUEST_TIMEOUT_MS;
    // A joining node is registered in metadata before Raft knows it. So a member of Raft that isn't registered was
    // removed. That happened at least one check ago, so the node has had time to learn of it.
    //
    // ⛔ Refresh metadata first. Raft's configuration is the newest one in the log. But a leader that was just
    // elected may have applied little of the log, and may not know any node yet.
    if (this.#unregisteredMembers().length > 0) await metadata.refresh({ timeoutMs });
    for (const id of this.#unregisteredMembers()) {
      await raft.removeNode(id, { timeoutMs });
      logger.log("info", "node removed", { removed: id });
    }
  }

  async #removeOne(id: number): Promise<void> {
    if (id === this.#parts.nodeId) return await this.#transferRaftAway();
    await this.#demoteToLearner(id);
    const command = { kind: "removeNode" as const, id };
    await this.#parts.metadata.propose(command, { timeoutMs: REQUEST_TIMEOUT_MS });
  }

  /**
   * ⛔ A node stops as soon as it learns that it was removed. By then no majority may need its vote: of two nodes, the
   * other one could never commit anything again. It stays as a learner, so that it does learn of its removal.
   */
  async #demoteToLearner(id: number): Promise<void> {
    const { raft } = this.#parts;
    const timeoutMs = REQUEST_TIMEOUT_MS;
    if (raft.status.config.voters.includes(id)) await raft.removeNode(id, { timeoutMs });
    await raft.addLearner(id, { timeoutMs });
  }

  /** Members of Raft that are not in this node's metadata. */
  #unregisteredMembers(): number[] {
    const { metadata, raft } = this.#parts;
    const { voters, learners } = raft.status.config;
    return [...voters, ...learners].filter((id) => !metadata.state.nodes.has(id));
  }

  /** A Raft leader that is to be removed hands over the lead, so that another node removes it. */
  async #transferRaftAway(): Promise<void> {
    const { metadata, raft, isLive } = this.#parts;
    const { draining } = metadata.state;
    const successor = raft.status.config.voters.find((voter) =>
      !draining.has(voter) && isLive(voter)
    );
    if (successor !== undefined) {
      await raft.transferLeadership(successor, { timeoutMs: REQUEST_TIMEOUT_MS });
    }
  }

  /** ⛔ From the same state as the step. So read this before any other node is asked. */
  #sealed(step: RepairStep): { end: number; expectedChanges: number; target: SegmentTarget } {
    const partition = this.#parts.metadata.state.partitions.get(step.partition)!;
    const segment = segmentOf(partition, step.segment);
    const end = segment?.length ?? null;
    assert(end !== null, "only sealed segments are repaired");
    const target = targetOf(step.partition, segment!);
    return { end, expectedChanges: segment!.replicaChanges, target };
  }
}

function holdsAnything(metadata: Metadata, id: number): boolean {
  for (const partition of metadata.state.partitions.values()) {
    if (partition.segments.some((segment) => segment.replicas.includes(id))) return true;
  }
  return false;
}

function describe(digest: Digest): string {
  return `${digest.length} records, ${digest.entries} entries, checksum ${
    digest.checksum.toString(16)
  }`;
}
