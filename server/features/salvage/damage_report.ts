/**
 * Describes what a damaged segment has lost, and what follows if an operator accepts that. Pure.
 *
 * @module
 */

import { sha256Of } from "../../../world/mod.ts";
import { type FoldedRange, isCompacted, isInternal } from "../../metadata/mod.ts";
import { logNameOf, targetOf } from "../../replication/mod.ts";
import type { Sealed } from "./copies.ts";
import type { OffsetsOutcome } from "./held_state.ts";
import type { LostRange } from "./patched_log.ts";
import type { Rebuilt } from "./rebuild.ts";

/** Maximum number of ranges per list. The last lost range also spans those that are omitted. */
const RANGES_MAX = 50;
/**
 * The latest time that a date with a four-digit year can express. Producers choose their
 * timestamps.
 */
const TIME_MS_MAX = Date.UTC(9999, 0);

const UNVERIFIED =
  "Records may come from the backup's tail objects, in which tampering can't be detected.";

/** What a salvage gives up. */
export interface Loss {
  /**
   * ⛔ Identifies exactly this loss. An acceptance names it, so it never covers damage that is found
   * later.
   */
  readonly id: string;
  readonly lostOffsetCount: number;
  readonly lostControlCount: number;
  readonly lost: LostRange[];
  /**
   * Whether the salvage would use the chunks that were backed up while the segment was open, in
   * place of the segment's own object in the bucket. ⛔ Metadata has no digest of those chunks, so
   * they could be forged (rule U3 in docs/internals/backup.md).
   */
  readonly isUnverified: boolean;
  /** The offsets that a lost segment manifest has listed. Their messages are not lost. */
  readonly manifest: { firstOffset: number; endOffset: number } | null;
  /**
   * The offsets in which a producer's transactional messages are hidden, because their outcome is
   * lost.
   */
  readonly hidden: { producerId: string; firstOffset: number; endOffset: number }[];
  /** The nodes whose replica has sectors that fail with read errors. */
  readonly unreadableOn?: number[] | undefined;
  /** Groups that may lose a commit. A name may be garbled or missing. */
  readonly groups?: string[] | undefined;
  /** What can follow from the acceptance, as sentences. */
  readonly effects: string[];
}

/** A sealed segment without a complete copy, in a node's status. */
export interface DamagedSegment extends Loss {
  readonly topic: string;
  readonly partition: number;
  readonly segment: number;
  /**
   * `examining`: the loss is not known yet. `lost`: an operator must accept it. `salvaging`: it is
   * being rewritten.
   */
  readonly state: "examining" | "lost" | "salvaging";
  /** Whether the examination waits for a disk that fails all reads. */
  readonly isUnreadable?: boolean;
  /** Set if the reporting node has kept the messages beyond a seal. The command prints them. */
  readonly dumpCommand?: string;
  /** The error of the last attempt, which is retried. */
  readonly problem: string | null;
}

/** The loss of a segment that is not examined yet. */
export const UNKNOWN_LOSS: Loss = {
  id: "",
  lostOffsetCount: 0,
  lostControlCount: 0,
  lost: [],
  isUnverified: false,
  manifest: null,
  hidden: [],
  effects: [],
};

/** Facts about the cluster that the effects depend on. */
export interface LossContext {
  readonly hasQueues: boolean;
  readonly hasBucket: boolean;
  readonly offsets: OffsetsOutcome | null;
  readonly unreadableOn: number[];
}

/** Describes the result of a pass over a segment. */
export function lossOf(sealed: Sealed, rebuilt: Rebuilt, context: LossContext): Loss {
  const { partition, segment } = sealed;
  const { lost: all, lostControlCount } = rebuilt.log;
  const hidden = rebuilt.hidden.map(({ first, last, producerId }) => (
    { producerId: `${producerId}`, firstOffset: first, endOffset: last + 1 }
  ));
  const isUnverified = rebuilt.isObjectDamaged && segment.sha256 !== null;
  const identity = JSON.stringify([
    isUnverified,
    logNameOf(targetOf(partition.name, segment)),
    all,
    lostControlCount,
    hidden,
  ]);
  const openedMs = partition.segments.findLast(({ number }) => number < segment.number)?.sealedMs;
  const timeOf = (ms?: number | null) => ms && ms > 0 && ms <= TIME_MS_MAX ? ms : null;
  const lost = all.slice(0, RANGES_MAX).map(({ firstOffset, fromMs }, index) => {
    const { endOffset, untilMs } = all.at(index === RANGES_MAX - 1 ? -1 : index)!;
    const untilOrEndMs = timeOf(untilMs) ?? timeOf(segment.timestampMsMax) ??
      timeOf(segment.sealedMs);
    return {
      firstOffset,
      endOffset,
      fromMs: timeOf(fromMs) ?? timeOf(openedMs),
      untilMs: untilOrEndMs,
    };
  });
  return {
    id: sha256Of(new TextEncoder().encode(identity)).slice(0, 16),
    lostOffsetCount: all.reduce(
      (sum, { endOffset, firstOffset }) => sum + endOffset - firstOffset,
      0,
    ),
    lostControlCount,
    lost,
    isUnverified,
    manifest: null,
    hidden: hidden.slice(0, RANGES_MAX),
    groups: context.offsets?.groups ?? [],
    unreadableOn: context.unreadableOn,
    effects: [...effectsOf(sealed, rebuilt, context), ...isUnverified ? [UNVERIFIED] : []],
  };
}

/** Describes the loss of a folded range's manifest. */
export function manifestLossOf({ baseOffset, count, sha256 }: FoldedRange): Loss {
  return {
    ...UNKNOWN_LOSS,
    id: sha256!.slice(0, 16),
    manifest: { firstOffset: baseOffset, endOffset: baseOffset + count! },
    effects: [
      "No message is given up: the manifest is rebuilt from the segment objects.",
      "If someone has replaced those objects, that can no longer be detected.",
      "Retention treats these segments as having the age of the newest one.",
    ],
  };
}

function effectsOf(
  { partition, segment }: Sealed,
  { hidden, log, table }: Rebuilt,
  context: LossContext,
): string[] {
  const entries = context.offsets?.entries;
  const isOffsets = entries !== undefined && entries !== "rewritten";
  const hasLostState = log.lostControlCount > 0;
  const hasLostMessages = log.lost.length > 0 && !isInternal(partition.name);
  const hasTransactions = table.describe(0).some(({ producerId }) =>
    table.transactionOf(producerId) !== null
  );
  const effects: [applies: boolean, text: string][] = [
    [
      entries === "rewritten",
      "No group or transactional id is affected: the coordinator has written their state again.",
    ],
    [isOffsets, "A group may return to an earlier committed offset, and read messages again."],
    [
      isOffsets,
      "A group without an earlier commit follows its auto.offset.reset, which may skip messages.",
    ],
    [
      isOffsets,
      "Transactional producers that have been idle since the loss are fenced, and must restart.",
    ],
    [isOffsets, "A transaction that was in progress may be aborted, or hang until you abort it."],
    [
      hasLostMessages,
      "Consumers, queues and GET skip the lost offsets. All other messages keep their offsets.",
    ],
    [
      hasLostMessages && isCompacted(partition.topic),
      "A key may be missing, or return to an older or deleted value.",
    ],
    [hasLostMessages && hasTransactions, "A committed transaction may lack some of its messages."],
    [
      hidden.length > 0,
      `Transactions with an unknown outcome (${hidden.length}) count as aborted in this partition.`,
    ],
    [hasLostState && context.hasQueues, "Queues may deliver acknowledged messages again."],
    [hasLostState, "GET may return messages again."],
    [
      segment.stored !== null && !context.hasBucket,
      "The backup has this segment: to lose nothing, restart with --bucket.",
    ],
  ];
  return effects.flatMap(([applies, text]) => applies ? [text] : []);
}

/** A damaged segment, and the node that reports it. */
export type ReportedDamage = DamagedSegment & { readonly node: number };
