/**
 * If a damaged range contained committed offsets or queue state, a running node may still have that
 * state in memory: the group coordinator in its offset table, or a partition leader in its queues.
 * This module has them write it to the log again, so that it isn't lost. That is rule D8 in
 * docs/internals/placement.md.
 *
 * @module
 */

import { UnavailableError } from "../../common/mod.ts";
import { isHole, type PartitionInfo, type SegmentInfo } from "../../metadata/mod.ts";
import { segmentsIn } from "../../controller/mod.ts";
import { MessageReader } from "../../records/mod.ts";
import { defineService, type LocalEndpoints, rpc, serve } from "../../rpc/mod.ts";
import type { NodeContext } from "../contract/mod.ts";
import { callCoordinator, coordinatorRpc } from "../groups/coordinator_calls.ts";
import {
  APPEND_BATCH_MESSAGES,
  decodeOffsetRecord,
  INTERNAL_OFFSETS_TOPIC,
  type OffsetRewriter,
  type SegmentSwap,
  type TableKey,
} from "../groups/offsets/mod.ts";
import { affectedGroupsOf } from "./affected_groups.ts";
import type { Copies, CopiesDeps, Sealed } from "./copies.ts";
import { PatchedLog } from "./patched_log.ts";

const HELD_STATE_RPC = defineService("salvage", {
  heldEnd: rpc<null, number>(),
  /** Returns false if no node holds all entries. */
  rewriteEntries: coordinatorRpc<[first: number, end: number], boolean>({ isIdempotent: true }),
  /** Returns the end of the coordinator's table. */
  expectSalvage: coordinatorRpc<[swap: SegmentSwap], number>({ isIdempotent: true }),
  rewriteAfterSalvage: coordinatorRpc<[end: number], void>({ isIdempotent: true }),
  rewriteTombstones: coordinatorRpc<[keys: TableKey[]], void>({ isIdempotent: true }),
  /** Takes the partition. Returns false if the callee doesn't lead it. */
  saveQueues: rpc<string, boolean>(),
});

/** What has become of the entries in a lost range of the offsets topic. */
export interface OffsetsOutcome {
  readonly entries: "rewritten" | "lost";
  /** See {@link affectedGroupsOf}. */
  readonly groups: string[];
}

/** Dependencies of {@link HeldState}. */
export type HeldStateDeps = CopiesDeps & Pick<NodeContext, "clock" | "isUsable" | "routes"> & {
  readonly offsetRewriter: OffsetRewriter;
  readonly queues: { saveLoaded(partition: string): Promise<void> };
};

/** Asks leaders to write their state again, and serves these requests. The salvager calls it. */
export class HeldState {
  readonly endpoints: LocalEndpoints<typeof HELD_STATE_RPC>;
  readonly #deps: HeldStateDeps;
  readonly #copies: Copies;

  constructor(deps: HeldStateDeps, copies: Copies) {
    const { offsetRewriter, queues, segments } = deps;
    this.#deps = deps;
    this.#copies = copies;
    this.endpoints = serve(HELD_STATE_RPC, {
      heldEnd: () => offsetRewriter.heldEnd,
      rewriteEntries: ([_segment, first, end]) => this.#handleRewriteEntries(first, end),
      expectSalvage: ([_segment, swap]) => {
        offsetRewriter.expectSalvage(swap);
        return offsetRewriter.heldEnd;
      },
      rewriteAfterSalvage: ([_segment, end]) => offsetRewriter.rewriteAfterSalvage(end),
      rewriteTombstones: ([_segment, keys]) => offsetRewriter.rewriteTombstones(keys),
      saveQueues: async (partition) => {
        const led = segments.leaderSegment(partition);
        if (led === undefined) return false;
        await queues.saveLoaded(partition);
        await led.writer.log.sync();
        return true;
      },
    });
  }

  /**
   * Resolves when the state is durable. Returns `null` unless `log` has lost records of the offsets
   * topic.
   */
  async save(sealed: Sealed, log: PatchedLog): Promise<OffsetsOutcome | null> {
    const { partition, segment } = sealed;
    if (log.lostControlCount > 0 && partition.queuesSegment === segment.number) {
      await this.#saveQueues(partition.name);
    }
    const end = log.lost.at(-1)?.endOffset;
    if (partition.name !== INTERNAL_OFFSETS_TOPIC || end === undefined) return null;
    const { routes } = this.#deps;
    const first = log.lost[0]!.firstOffset;
    const isHeld = await callCoordinator(routes, this.endpoints.rewriteEntries, [first, end]);
    if (!isHeld) {
      return {
        entries: "lost",
        groups: await affectedGroupsOf(this.#deps, sealed),
      };
    }
    await this.#saveDeletions(partition, end);
    return { entries: "rewritten", groups: [] };
  }

  /**
   * Tells the group coordinator that a damaged segment of the offsets topic is about to be replaced
   * by its salvaged log. The coordinator may have loaded some of the lost records before the
   * damage, and still have them in memory. If so, this returns the offset at which the loss ends,
   * to pass to {@link saveAfterSwap}. Otherwise it returns `null`.
   */
  async prepareSwap(swap: SegmentSwap, { lost }: PatchedLog): Promise<number | null> {
    const heldEnd = await callCoordinator(this.#deps.routes, this.endpoints.expectSalvage, [swap]);
    return heldEnd > lost[0]!.firstOffset ? lost.at(-1)!.endOffset : null;
  }

  /**
   * Has the group coordinator write the committed offsets in its memory to the log again. It is
   * for a coordinator that had loaded only a part of the lost records. ⛔ Call it only after the
   * salvaged log has replaced the damaged one. Until then the coordinator can't load the records
   * after the damage, so its stale values would overwrite newer ones.
   */
  async saveAfterSwap(end: number): Promise<void> {
    const { metadata, routes } = this.#deps;
    const partition = metadata.state.partitions.get(INTERNAL_OFFSETS_TOPIC)!;
    // The swap may have failed, and another rewrite may have replaced the segment without a loss.
    if ((partition.lost?.end ?? 0) < end) return;
    await callCoordinator(routes, this.endpoints.rewriteAfterSalvage, [end]);
    await this.#saveDeletions(partition, end);
  }

  /**
   * Writes the tombstones again that may have been in the lost part of the offsets topic. The group
   * coordinator doesn't remember deleted keys. So it is sent the surviving keys of all segments
   * that start before `end`, and writes a tombstone for each key that it no longer has.
   */
  async #saveDeletions(partition: PartitionInfo, end: number): Promise<void> {
    for (const entry of partition.segments.filter(({ baseOffset }) => baseOffset < end)) {
      for (const earlier of await segmentsIn(this.#deps, { partition, entry })) {
        if (!isHole(earlier)) await this.#rewriteTombstones({ partition, segment: earlier });
      }
    }
  }

  /**
   * Runs on the group coordinator when the offsets topic has lost the records from `first` to
   * `end`. If the coordinator had loaded them all, it writes its entries from before `end` again,
   * and returns true. If another node had loaded more of them, it moves the coordinator there and
   * throws, so that the caller retries. Otherwise it returns false.
   */
  async #handleRewriteEntries(first: number, end: number): Promise<boolean> {
    const { isUsable, metadata: { state }, nodeId, offsetRewriter, peers, segments } = this.#deps;
    if (offsetRewriter.heldEnd >= end) {
      await offsetRewriter.rewriteEntries(end);
      return true;
    }
    let furthest = { node: nodeId, heldEnd: Math.max(first, offsetRewriter.heldEnd) };
    for (const node of [...state.nodes.keys()]) {
      if (node === nodeId || !isUsable(node) || state.draining.has(node)) continue;
      const heldEnd = await HELD_STATE_RPC.heldEnd.call(peers, node, null);
      if (heldEnd > furthest.heldEnd) furthest = { node, heldEnd };
    }
    if (furthest.node === nodeId) return false;
    await segments.leaderSegment(INTERNAL_OFFSETS_TOPIC)?.seal(furthest.node);
    throw new UnavailableError(
      `the coordinator is moving to node ${furthest.node}, which still holds the offsets`,
    );
  }

  async #saveQueues(partition: string): Promise<void> {
    const { nodeId, peers, routes } = this.#deps;
    const { handler, method } = this.endpoints.saveQueues;
    const attempt = async ({ leader }: SegmentInfo, timeoutMs: number) => {
      const isDone = leader === nodeId
        ? await handler(partition)
        : await method.call(peers, leader, partition, { timeoutMs });
      return isDone ? {} : null;
    };
    await routes.callLeader(partition, attempt, { isRead: true });
  }

  /**
   * Sends the keys of a segment's intact records to the coordinator. It writes a tombstone for each
   * key that its table no longer has.
   */
  async #rewriteTombstones(sealed: Sealed): Promise<void> {
    const { clock, crc32c, routes } = this.#deps;
    const log = new PatchedLog(sealed.segment, { ...this.#copies.open(sealed), crc32c });
    const keys = new Map<string, TableKey>();
    const flush = async () => {
      await callCoordinator(routes, this.endpoints.rewriteTombstones, [[...keys.values()]]);
      keys.clear();
    };
    for await (const { bytes } of log.chunks()) {
      await clock.scheduler.forEach(keysWithValueIn(bytes), (key) => {
        keys.set(JSON.stringify(key), key);
        if (keys.size === APPEND_BATCH_MESSAGES) return flush();
      });
    }
    await flush();
  }
}

function* keysWithValueIn(bytes: Uint8Array): Generator<TableKey> {
  const reader = new MessageReader({ bytes, firstOffset: 0 });
  while (reader.next()) {
    const record = decodeOffsetRecord(reader.message());
    if (record.kind === "offset" && record.offset !== null) {
      yield { kind: "offset", groupId: record.groupId, partition: record.partition };
    } else if (record.kind === "id" && record.state !== null) {
      yield { kind: "id", name: record.name };
    }
  }
}
