/**
 * Exclusive ownership of a log. The node that leads the open segment of an internal topic loads the
 * state that previous owners wrote, and is then the only writer. The state is as durable as any
 * message, and the next owner reloads it.
 *
 * ⛔ The owner appends only to that segment. If an append is rejected because the segment was
 * sealed, it is not forwarded to the next segment. Otherwise a stale write could overwrite a newer
 * one:
 *
 * 1. Node 1 has a process pause while it commits offset 100.
 * 2. Node 2 becomes the owner. The partition's next consumer commits offset 200.
 * 3. Node 1 resumes, and its commit is appended last. The committed offset goes back to 100.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import { errorCodeOf, NotLeaderError, SegmentClosedError } from "../../../common/mod.ts";
import type { KeyedMessages } from "../../../records/mod.ts";
import { openSegmentOf } from "../../../metadata/mod.ts";
import { isNotLeading, type Routes } from "../../../controller/mod.ts";
import { assertContained } from "../../contract/mod.ts";

/** Maximum time that a request waits for this node to open its next segment, in milliseconds. */
const OPEN_WAIT_MS_MAX = 2000;
const OPENING_CHECK_MS = 20;

/** Dependencies of a {@link SegmentOwner}. */
export interface SegmentOwnerDeps {
  /** The internal topic. It has one partition. */
  readonly topic: string;
  readonly clock: Clock;
  readonly routes: Routes;
  /** Whether a node can serve requests. */
  readonly isUsable: (node: number) => boolean;
  /**
   * Changes when the local copy of the log's content is discarded. The state is then loaded again.
   */
  readonly contentVersion: () => number;
}

/** In-memory state that is loaded from the log. */
export interface OwnedState {
  /** Loads the state when this node becomes the owner. */
  readonly load: () => Promise<void> | void;
  /** Discards the state, because another node may own the log now. */
  readonly release: () => void;
}

/**
 * Tracks this node's ownership of one internal topic. The coordinators run their requests and
 * appends through it.
 */
export class SegmentOwner {
  readonly #deps: SegmentOwnerDeps;
  readonly #states: OwnedState[] = [];
  /** The segment for which the state is loaded, or 0 for none. */
  #segment = 0;
  /** The content version at the start of the last load. */
  #version = 0;
  #loading: Promise<void> | null = null;
  /** Number of appends in flight. */
  #writes = 0;
  /**
   * Whether an append to this segment has an unknown outcome, so that memory may differ from the
   * log.
   */
  #isUncertain = false;

  constructor(deps: SegmentOwnerDeps) {
    this.#deps = deps;
  }

  /** Registers a state. States are loaded in the order of registration. */
  addState(state: OwnedState): void {
    this.#states.push(state);
  }

  /**
   * Waits until this node owns the log and is ready to append, and then runs `task`. Nothing else
   * runs in between, so the task can check the loaded state and append in one step. Unless
   * `segment` is `null`, it must be the number of the segment that this node is serving.
   *
   * @throws {NotLeaderError} if another node is the owner. The task did not run.
   */
  async serve<T>(
    task: (nowMs: number) => T | Promise<T>,
    segment: number | null = null,
  ): Promise<T> {
    const { clock } = this.#deps;
    const deadlineMs = clock.nowMs() + OPEN_WAIT_MS_MAX;
    for (let wait = this.#mustWait(deadlineMs); wait !== null; wait = this.#mustWait(deadlineMs)) {
      await wait;
    }
    if (segment !== null && segment !== this.#segment) throw this.notOwnerError();
    return await task(clock.nowMs());
  }

  /**
   * Like {@link serve}, for a request such as ListGroups, which a client sends to all nodes before
   * it merges their lists. On a node that isn't the owner, this skips `task`, so the node's list is
   * empty. While no owner is available, it throws instead. Otherwise all lists would be empty
   * during a failover, and the client would conclude that nothing exists.
   *
   * @throws {NotLeaderError} if no node is known to serve the listing.
   */
  async serveList(task: () => Promise<void>): Promise<void> {
    let hasStarted = false;
    try {
      await this.serve(() => {
        hasStarted = true;
        return task();
      });
    } catch (error) {
      if (hasStarted || errorCodeOf(error) !== "notLeader" || this.isLocal) throw error;
      const { isUsable, routes, topic } = this.#deps;
      const partition = routes.partitionNow(topic);
      const open = partition && openSegmentOf(partition);
      if (open !== undefined && (open.isSealing || !isUsable(open.leader))) throw error;
    }
  }

  /**
   * Appends records atomically to the segment whose state is loaded. Resolves when they are
   * committed.
   *
   * @throws {NotLeaderError} if another node is the owner. Nothing was appended.
   */
  async append(entries: KeyedMessages): Promise<void> {
    if (entries.count === 0) return;
    const led = this.#deps.routes.segments.leaderSegment(this.#deps.topic);
    if (led?.number !== this.#segment) throw this.notOwnerError();
    const endMin = led.highWatermark + entries.count;
    this.#writes++;
    try {
      await led.appendKeyedMessages(entries);
      assertContained(
        led.highWatermark >= endMin,
        "a coordinator's append is committed in its own segment",
      );
    } catch (error) {
      if (isNotLeading(error)) throw this.notOwnerError();
      this.#isUncertain = true;
      throw error;
    } finally {
      this.#writes--;
    }
  }

  /**
   * Syncs the owner's replica, whatever the topic's `fsync` setting is.
   * @throws {NotLeaderError}
   */
  sync(): Promise<void> {
    const { routes, topic } = this.#deps;
    return this.serve(() => routes.segments.leaderSegment(topic)!.writer.log.sync());
  }

  /**
   * The location of the next record. `index` is relative to the segment's base offset. Use within
   * {@link serve}.
   */
  get next(): { segment: number; baseOffset: number; index: number } {
    const { baseOffset, number, writer } = this.#deps.routes.segments.leaderSegment(
      this.#deps.topic,
    )!;
    return { segment: number, baseOffset, index: writer.log.endOffset };
  }

  /**
   * Confirms that no other node became the owner before this call, so the loaded state was current.
   * The leader lease can't guarantee that, so this method checks with a majority of the replicas.
   *
   * @throws {NotLeaderError}
   */
  async confirm(): Promise<void> {
    const led = this.#deps.routes.segments.leaderSegment(this.#deps.topic);
    const isOwner = led?.number === this.#segment &&
      await led.writer.confirmHighWatermark(() => true);
    if (!isOwner) throw this.notOwnerError();
  }

  /** Whether this node is the owner, according to local metadata. */
  get isLocal(): boolean {
    return this.#leader === this.#deps.routes.nodeId;
  }

  /** Whether another node is the owner, according to local metadata. */
  get isRemote(): boolean {
    const leader = this.#leader;
    return leader !== null && leader !== this.#deps.routes.nodeId;
  }

  /**
   * Discards the state if ownership is lost. Called on metadata changes, and periodically while
   * requests wait.
   */
  check(): void {
    if (this.#segment === 0) return;
    const { routes, topic } = this.#deps;
    const led = routes.segments.leaderSegment(topic);
    const hasLostLease = led !== undefined && !led.writer.hasLease;
    if (this.#leader !== routes.nodeId || hasLostLease) this.release();
  }

  /** Discards the loaded state. */
  release(): void {
    this.#segment = 0;
    for (const state of this.#states) state.release();
  }

  /** Returns the error for a request that has reached a node other than the owner. */
  notOwnerError(): NotLeaderError {
    const text = `this node is not the leader of ${this.#deps.topic}: rediscover the coordinator`;
    return new NotLeaderError(text);
  }

  /** The leader of the open segment, or `null` if the topic is not in local metadata. */
  get #leader(): number | null {
    const partition = this.#deps.routes.partitionNow(this.#deps.topic);
    return partition === undefined ? null : openSegmentOf(partition).leader;
  }

  #mustWait(deadlineMs: number): Promise<unknown> | null {
    const { clock, routes, topic } = this.#deps;
    const led = routes.segments.leaderSegment(topic);
    if (this.#segment > 0 && this.#version !== this.#deps.contentVersion()) this.release();
    const isLoaded = led?.number === this.#segment;
    // Appends in flight must succeed or fail before the state is loaded from the log.
    if (led !== undefined && !isLoaded && this.#writes === 0) {
      return this.#loading ??= this.#load(led.number).finally(() => this.#loading = null);
    }
    try {
      if (isLoaded) return led!.writer.mustWait();
    } catch (error) {
      if (!(error instanceof SegmentClosedError)) throw this.notOwnerError();
    }
    // This node may be about to open the next segment.
    if (this.#leader !== routes.nodeId || clock.nowMs() > deadlineMs) throw this.notOwnerError();
    return routes.changeOf(topic, OPENING_CHECK_MS);
  }

  /**
   * Rebuilds the coordinators' in-memory state (`#states`) from the log, before this node serves
   * requests as the leader of `segment`. If this node has led every segment since the last load,
   * and no append has an unknown outcome, memory already matches the log. The reload is then
   * skipped, so a rollover doesn't fail the requests that are waiting.
   */
  async #load(segment: number): Promise<void> {
    const { routes, topic } = this.#deps;
    const ownSegments = routes.partitionNow(topic)?.segments.filter(({ leader, number }) =>
      leader === routes.nodeId && number > this.#segment && number <= segment
    );
    const isContinued = this.#segment > 0 && !this.#isUncertain &&
      ownSegments?.length === segment - this.#segment;
    if (!isContinued) {
      this.release();
      this.#version = this.#deps.contentVersion();
      // ⛔ This segment may contain an append with an unknown outcome. It must not commit after the
      // log is read.
      await routes.segments.leaderSegment(topic)!.writer.allCommitted().catch(() => {
        throw this.notOwnerError();
      });
      for (const state of this.#states) await state.load();
    }
    this.#isUncertain = false;
    this.#segment = segment;
  }
}

/** Whether an append that failed with this error was definitely not written. */
export function isRejection(error: unknown): boolean {
  return ["notLeader", "diskFull", "tooLarge"].includes(errorCodeOf(error));
}
