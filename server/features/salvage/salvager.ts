/**
 * Finds the sealed segments of which no replica is complete, and rewrites them from the records
 * that are left. The comments below cite rules of docs/internals/placement.md.
 *
 * ```text
 * suspect ─► examining ─► lost ─(an operator accepts)─► salvaging ─► replaced in metadata
 *                ├─(the copies together have every record)─┘
 *                └─► unreadable, until the disk reads again
 * ```
 *
 * Nothing here is persisted. After a restart, the log store and metadata show the same damage
 * again.
 *
 * @module
 */

import { majorityOf } from "../../../raft/mod.ts";
import { assert, ByteWriter, type Timer } from "../../../world/mod.ts";
import { type BackgroundJob, RejectedError } from "../../common/mod.ts";
import { foldedRangeOf, parsePartitionName, segmentOf } from "../../metadata/mod.ts";
import { segmentsIn } from "../../controller/mod.ts";
import { logNameOf, type SegmentTarget, segmentWith, targetOf } from "../../replication/mod.ts";
import type { CompactionNeeds } from "../compaction/context.ts";
import { NewLog } from "../compaction/new_log.ts";
import type { NodeContext } from "../contract/mod.ts";
import type { Copies, CopiesDeps, Sealed } from "./copies.ts";
import {
  type DamagedSegment,
  type Loss,
  lossOf,
  manifestLossOf,
  UNKNOWN_LOSS,
} from "./damage_report.ts";
import type { HeldState, OffsetsOutcome } from "./held_state.ts";
import { lossText } from "./loss_text.ts";
import { rebuildSegment, type Rebuilt, salvagedFieldsOf } from "./rebuild.ts";

/** Interval between passes while there are suspects, in milliseconds. */
const PASS_MS = 1000;
/** Backoff after a failure. An attempt may read a whole segment. */
const BACKOFF = { stepMs: PASS_MS, doublingsMax: 6 };
/**
 * Time after which a damaged segment is examined again, in milliseconds. It doubles from `min` to
 * `max`. A disk or a bucket object may have become readable in the meantime.
 */
const EXAMINE_EVERY_MS = { min: 30_000, max: 3_600_000 };
/** Interval at which a disk that fails all reads is tried again, in milliseconds. */
const UNREADABLE_EVERY_MS = 3000;
/** Maximum number of segments in a node's status. */
export const REPORTED_MAX = 100;

/** Dependencies of {@link Salvager}. */
export type SalvagerDeps = CompactionNeeds & CopiesDeps & Pick<NodeContext, "isRaftLeader">;

/** A segment that may have no complete copy. */
interface Suspect {
  readonly target: SegmentTarget;
  /** `null` as long as repair may still succeed. */
  state: DamagedSegment["state"] | "unreadable" | null;
  loss: Loss;
  /** In the state `unreadable`, the nodes whose disk fails. */
  failingNodes: number[];
  examinedMs: number;
  examinations: number;
  /** See {@link Salvager.producersOf}. */
  producers: Uint8Array | null;
  /**
   * For a segment of the offsets topic: the offset at which the loss ends, if the group coordinator
   * still has some of the lost records in memory. It must write them again after the segment is
   * replaced. Until then, the segment stays in the damage report.
   */
  unsavedEnd: number | null;
}

/** The result of reading all copies of a segment. */
interface Examined {
  readonly sealed: Sealed;
  readonly rebuilt: Rebuilt;
  /** See {@link Loss.unreadableOn}. */
  readonly unreadableOn: number[];
  readonly offsets: OffsetsOutcome | null;
}

/**
 * Examines, reports and rewrites the damaged segments that this node is responsible for, one at a
 * time.
 */
export class Salvager {
  /** The partition that is being rewritten. */
  rewriting: string | null = null;
  readonly #deps: SalvagerDeps;
  readonly #copies: Copies;
  readonly #heldState: HeldState;
  readonly #job: BackgroundJob;
  /** By log name. */
  readonly #suspects: Map<string, Suspect> = new Map();
  readonly #stop = new AbortController();
  #timer: Timer | null = null;
  #isRunning = false;
  #isRequested = false;

  constructor(deps: SalvagerDeps, { copies, heldState }: { copies: Copies; heldState: HeldState }) {
    this.#deps = deps;
    this.#copies = copies;
    this.#heldState = heldState;
    this.#job = deps.jobs.register({
      name: "salvage",
      impact: "a damaged segment can't be examined or rewritten, so its consumers stay blocked",
      advice: "See docs/operating/runbooks/disks.md#lost-messages",
    });
  }

  stop(): void {
    this.#stop.abort(new Error("the node is shutting down"));
    this.#timer?.cancel();
  }

  /** Starts a pass, unless `target` is already known. */
  check(target?: SegmentTarget): void {
    if (target !== undefined && this.#suspects.has(logNameOf(target))) return;
    this.#isRequested = true;
    if (!this.#isRunning) this.#passIn(0);
  }

  /** The damaged segments. Those that wait for an operator come first. */
  get report(): DamagedSegment[] {
    const all = [...this.#suspects].flatMap(([name, suspect]) => {
      const { failingNodes, loss, state, target, unsavedEnd } = suspect;
      const isDone = unsavedEnd === null && this.#deps.metadata.state.isGone(target);
      if (state === null || isDone) return [];
      const { index: partition, topic } = parsePartitionName(target.partition);
      const isUnreadable = state === "unreadable";
      const problem = isUnreadable
        ? `the whole disk of node ${failingNodes.join(" and ")} fails with read errors (EIO)`
        : this.#job.failureOf(name)?.error.message ?? null;
      return [{
        topic,
        partition,
        segment: target.segment,
        state: isUnreadable ? "examining" : state,
        isUnreadable,
        problem,
        ...loss,
      }];
    });
    return all.sort((a, b) => Number(b.state === "lost") - Number(a.state === "lost")).slice(
      0,
      REPORTED_MAX,
    );
  }

  /** Accepts the loss with this id, and returns whether this node knows it. */
  accept(id: string): boolean {
    const suspect = this.#suspects.values().find(({ loss, state }) =>
      state !== null && id !== "" && loss.id === id
    );
    if (suspect === undefined) return false;
    suspect.state = "salvaging";
    this.#job.forget(logNameOf(suspect.target));
    this.check();
    return true;
  }

  /**
   * Returns the rebuilt producer table of a damaged segment whose loss an operator has not accepted
   * yet. With it, the partition accepts appends in the meantime. That skips no message, and a
   * retried batch is stored again only if the original is lost. Returns `null` if there is no safe
   * table, for example because the outcome of a transaction may be lost.
   */
  producersOf(target: SegmentTarget): Uint8Array | null {
    return this.#suspects.get(logNameOf(target))?.producers ?? null;
  }

  #passIn(delayMs: number): void {
    if (this.#stop.signal.aborted) return;
    this.#timer?.cancel();
    this.#timer = this.#deps.clock.after(delayMs, async () => {
      this.#isRunning = true;
      this.#isRequested = false;
      await this.#job.run(() => this.#pass());
      this.#isRunning = false;
      const isIdle = this.#suspects.size === 0 && this.#deps.metadata.state.declaredLost.size === 0;
      if (this.#isRequested || !isIdle) this.#passIn(this.#isRequested ? 0 : PASS_MS);
    });
  }

  async #pass(): Promise<void> {
    const suspects = this.#suspects;
    const found = new Map((await this.#findSuspects()).map((each) => [logNameOf(each), each]));
    for (const [name, { target, unsavedEnd }] of suspects) {
      if (unsavedEnd !== null) found.set(name, target);
      else if (!found.has(name)) suspects.delete(name);
    }
    this.#job.retain((name) => found.has(name));
    for (const [name, target] of found) {
      const suspect = suspects.getOrInsert(name, {
        target,
        state: null,
        examinations: 0,
        failingNodes: [],
        loss: UNKNOWN_LOSS,
        examinedMs: -Infinity,
        producers: null,
        unsavedEnd: null,
      });
      if (this.#job.isBackingOff(name, BACKOFF) || this.#stop.signal.aborted) continue;
      await this.#job.run(() => this.#advance(suspect), name);
    }
  }

  /**
   * Returns the local replicas and the objects that are unreadable, and the segments whose nodes
   * are all lost.
   */
  async #findSuspects(): Promise<SegmentTarget[]> {
    const { backup, clock, isRaftLeader, metadata, segments } = this.#deps;
    const { declaredLost, partitions } = metadata.state;
    const found = [...segments.replicas.unrepaired, ...backup?.unreadable() ?? []];
    await clock.scheduler.forEach(
      declaredLost.size > 0 && isRaftLeader() ? partitions.values() : [],
      (partition) => {
        for (const segment of partition.segments) {
          const { count, replicas } = segment;
          if (
            count === null || !declaredLost.has(replicas[0]!) ||
            this.#copies.holdersOf(segment).length > 0
          ) continue;
          found.push(targetOf(partition.name, segment));
        }
      },
    );
    return found.filter((target) => !metadata.state.isGone(target));
  }

  async #advance(suspect: Suspect): Promise<void> {
    if (await this.#maybeSaveAfterSwap(suspect) || await this.#advanceManifest(suspect)) return;
    const { clock, isLive, nodeId } = this.#deps;
    const sealed = await this.#find(suspect.target);
    if (sealed === null) return dismiss(suspect);
    // ⛔ Examine the segment only while all nodes with a replica are live, because a node that is
    // down may have the missing records (rule D1 in docs/internals/placement.md). Only the first
    // node in the replica list examines it. Nodes that an operator has declared lost don't count.
    const holders = this.#copies.holdersOf(sealed.segment);
    if ((holders[0] ?? nodeId) !== nodeId || !holders.every(isLive)) return dismiss(suspect);
    const conditions = await this.#copies.conditionsOf(sealed);
    if (conditions.includes("complete")) return dismiss(suspect);
    const everyMs = suspect.state === "unreadable" ? UNREADABLE_EVERY_MS : Math.min(
      EXAMINE_EVERY_MS.min * 2 ** (suspect.examinations - 1),
      EXAMINE_EVERY_MS.max,
    );
    if (suspect.state !== "salvaging" && clock.nowMs() - suspect.examinedMs >= everyMs) {
      const isOnlyInBucket = holders.length === 0 && sealed.segment.stored !== null;
      if (!isOnlyInBucket) suspect.state ??= "examining";
      const examined = await this.#examine(suspect, sealed);
      if (examined === null) return;
      const { rebuilt } = examined;
      const isPermitted = rebuilt.log.isPrefix && await this.#lacksOnlyUnsynced(sealed);
      suspect.examinedMs = clock.nowMs();
      suspect.examinations++;
      if (isOnlyInBucket && rebuilt.log.isComplete && !rebuilt.isObjectDamaged) {
        suspect.state = null;
        return;
      }
      this.#recordLoss(suspect, { ...examined, isPermitted });
    }
    if (suspect.state !== "salvaging") return;
    this.rewriting = sealed.partition.name;
    await this.#rewrite(suspect, sealed).finally(() => this.rewriting = null);
    await this.#maybeSaveAfterSwap(suspect);
  }

  /**
   * The last step of a salvage in the offsets topic. Once the segment is replaced, the group
   * coordinator writes the lost records again that it still has in memory (rule D8 in
   * docs/internals/placement.md). Returns whether this step was due, which ends the salvage.
   */
  async #maybeSaveAfterSwap(suspect: Suspect): Promise<boolean> {
    const { target, unsavedEnd } = suspect;
    if (unsavedEnd === null || !this.#deps.metadata.state.isGone(target)) return false;
    await this.#heldState.saveAfterSwap(unsavedEnd);
    dismiss(suspect);
    return true;
  }

  /**
   * Checks whether a segment is unreadable because its *manifest* is lost: the bucket object that
   * lists a range of offloaded segments. Only the range's first segment is checked. It reports the
   * loss, and rebuilds the list once an operator has accepted it. Returns whether the manifest is
   * the problem.
   */
  async #advanceManifest(suspect: Suspect): Promise<boolean> {
    const { backup, metadata } = this.#deps;
    const { loss, state, target } = suspect;
    const partition = metadata.state.partitions.get(target.partition);
    const range = partition && foldedRangeOf(partition, target.segment);
    if (!partition || range?.number !== target.segment || backup === null) {
      if (loss.manifest !== null) dismiss(suspect);
      return false;
    }
    if (state === "lost") return loss.manifest !== null;
    const found = manifestLossOf(range);
    const isLost = await backup.isManifestLost({ partition, range });
    if (loss.id === found.id) {
      assert(state === "salvaging", "D2: a manifest is rebuilt only after its loss is accepted");
      if (isLost) await backup.unfold({ partition, segment: range }, { isManifestLost: true });
      dismiss(suspect);
    } else if (isLost) {
      Object.assign(suspect, { state: "lost", loss: found });
      this.#logLoss(suspect);
    }
    return isLost;
  }

  /**
   * Whether the loss is one that the topic's `fsync` setting permits, and so needs no operator
   * (rule D3 in docs/internals/placement.md). That is so if the topic acknowledges records before
   * they are synced, and the replicas are too short but not corrupt. It is never so for a
   * rewritten segment, or if a replica's node is gone. ⛔ Call it after the replicas were read,
   * because only a read finds corruption.
   */
  async #lacksOnlyUnsynced(sealed: Sealed): Promise<boolean> {
    const { partition: { topic }, segment: { generation, replicas } } = sealed;
    // A rewritten log is synced before metadata refers to it.
    if (generation > 0 || (topic.durability ?? this.#deps.config.durability) === "each") {
      return false;
    }
    const conditions = await this.#copies.conditionsOf(sealed);
    return conditions.includes("short") && !conditions.includes("corrupt") &&
      conditions.length === replicas.length;
  }

  /**
   * Returns a copy of the segment's metadata, also from a manifest, or `null` if this generation
   * doesn't exist.
   */
  async #find(target: SegmentTarget): Promise<Sealed | null> {
    const partition = this.#deps.metadata.state.partitions.get(target.partition);
    const entry = partition &&
      (segmentOf(partition, target.segment) ?? foldedRangeOf(partition, target.segment));
    if (!partition || !entry) return null;
    const segment = [...await segmentsIn(this.#deps, { partition, entry })].find(({ number }) =>
      number === target.segment
    );
    return segment?.generation === (target.generation ?? 0)
      ? { partition, segment: { ...segment } }
      : null;
  }

  /**
   * Reads all copies of the segment to determine the loss, and writes the merged records to `log`,
   * if given. ⛔ Returns `null` if a replica's whole disk is unreadable before or after the
   * reading. The disk may come back, so its records don't count as lost (rule D7 in
   * docs/internals/placement.md).
   */
  async #examine(suspect: Suspect, sealed: Sealed, log?: NewLog): Promise<Examined | null> {
    const before = await this.#copies.readFaultsOf(sealed);
    if (before.disk.length > 0) return this.#becomeUnreadable(suspect, before.disk);
    if (suspect.state === "unreadable") {
      Object.assign(suspect, { state: "examining", examinedMs: -Infinity });
    }
    const rebuilt = await this.#rebuild(sealed, log);
    const after = await this.#copies.readFaultsOf(sealed);
    if (after.disk.length > 0) return this.#becomeUnreadable(suspect, after.disk);
    // ⛔ D8. This doesn't wait for the acceptance, because the leader may restart before it.
    const offsets = await this.#heldState.save(sealed, rebuilt.log);
    return { sealed, rebuilt, offsets, unreadableOn: after.sectors };
  }

  /** Withdraws the reported loss and its acceptance. */
  #becomeUnreadable(suspect: Suspect, failingNodes: number[]): null {
    const { clock, logger } = this.#deps;
    if (suspect.state !== "unreadable") {
      logger.log("error", "a segment is unreadable, because a disk fails all reads", {
        ...suspect.target,
        nodes: failingNodes.join(),
      });
    }
    dismiss(suspect);
    Object.assign(suspect, { state: "unreadable", failingNodes, examinedMs: clock.nowMs() });
    return null;
  }

  #rebuild(sealed: Sealed, log?: NewLog): Promise<Rebuilt> {
    const pause = async () => {
      this.#job.progressed();
      await this.#deps.clock.scheduler.next("background");
      this.#stop.signal.throwIfAborted();
    };
    return rebuildSegment(
      { ...this.#deps, copies: this.#copies, pause },
      sealed,
      log && ((records) => log.append(records)),
    );
  }

  /** ⛔ D2. A loss that differs from the recorded one needs a new acceptance. */
  #recordLoss(
    suspect: Suspect,
    { isPermitted = false, rebuilt, sealed, ...findings }: Examined & { isPermitted?: boolean },
  ): void {
    const { backup, metadata } = this.#deps;
    const { partition, segment } = sealed;
    const hasQueues = metadata.state.queues.of(partition.topic.name).size > 0;
    const loss = lossOf(sealed, rebuilt, { ...findings, hasQueues, hasBucket: backup !== null });
    const isKnown = suspect.state !== null && loss.id === suspect.loss.id;
    suspect.loss = loss;
    if (isKnown) return;
    suspect.state =
      isPermitted || (rebuilt.log.isComplete && rebuilt.hidden.length === 0 && !loss.isUnverified)
        ? "salvaging"
        : "lost";
    suspect.producers = null;
    if (
      partition.producersSegment === segment.number && rebuilt.hidden.length === 0 &&
      !loss.isUnverified
    ) {
      const writer = new ByteWriter();
      rebuilt.table.write(writer, 0);
      suspect.producers = writer.view;
    }
    if (suspect.state === "lost") this.#logLoss(suspect);
  }

  #logLoss({ loss, target: { partition, segment } }: Suspect): void {
    const fields = { partition, segment, id: loss.id, lost: lossText(loss) };
    this.#deps.logger.log(
      "error",
      "records have no intact copy; to give them up, run: walrus cli damage accept --all",
      fields,
    );
  }

  /** Writes the new log, and swaps it in. The compactor ends a rewrite that is abandoned. */
  async #rewrite(suspect: Suspect, { partition }: Sealed): Promise<void> {
    const { backup, logger, metadata, nodeEpoch, nodeId } = this.#deps;
    const { name, topic: { durability }, topicEpoch } = partition;
    const { segment: number } = suspect.target;
    const target = {
      partition: name,
      segment: number,
      generation: partition.compaction.generation + 1,
    };
    await metadata.propose({
      kind: "beginRewrite",
      ...target,
      topicEpoch,
      node: nodeId,
      nodeEpoch,
    });
    const range = foldedRangeOf(partition, number);
    if (range !== undefined) await backup?.unfold({ partition, segment: range });
    const sealed = segmentWith(metadata.state, suspect.target) && await this.#find(suspect.target);
    if (!sealed) throw new RejectedError(`segment ${number} of ${name} was modified concurrently`);
    const others = this.#copies.holdersOf(sealed.segment).filter((id) => id !== nodeId);
    const log = new NewLog(this.#deps, target, {
      durability,
      others,
      copiesNeeded: majorityOf(others.length + 1),
    });
    const acceptedId = suspect.loss.id;
    const examined = await this.#examine(suspect, sealed, log);
    if (examined === null) return;
    const { rebuilt } = examined;
    this.#recordLoss(suspect, examined);
    if (suspect.state !== "salvaging") return;
    assert(
      rebuilt.log.isComplete || suspect.loss.id === acceptedId,
      "D2: only the accepted loss is given up",
    );
    assert(log.count === sealed.segment.count, "a salvaged log has every offset of its segment");
    const replicas = await log.finish();
    const fields = salvagedFieldsOf(sealed.segment, rebuilt);
    if (examined.offsets?.entries === "lost") {
      suspect.unsavedEnd = await this.#heldState.prepareSwap({
        segment: number,
        oldGeneration: sealed.segment.generation,
        newGeneration: target.generation,
      }, rebuilt.log);
    }
    await metadata.propose({ kind: "salvageSegment", ...target, ...fields, replicas });
    logger.log("warn", "salvaged a damaged segment", {
      partition: name,
      segment: number,
      lost: lossText(suspect.loss),
    });
  }
}

function dismiss(suspect: Suspect): void {
  Object.assign(suspect, {
    state: null,
    loss: UNKNOWN_LOSS,
    examinedMs: -Infinity,
    producers: null,
    unsavedEnd: null,
  });
}
