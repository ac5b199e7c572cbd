/**
 * Builds the log that replaces a damaged segment.
 *
 * ```text
 * the merged copies, with the sealed length │ aborted transactions │ producer table │ queue state │
 * last control record
 * ```
 *
 * Every reader of a sealed segment's state starts at its last control record. That record links
 * only to the records that are added here. So no reader meets the placeholder of a lost control
 * record, and none needs to know about the loss.
 *
 * @module
 */

import { batchOf, type Crc32c, type RecordBatch, RecordReader } from "../../../storage/mod.ts";
import { joinBytes } from "../../../world/mod.ts";
import { GAP_PRODUCER_ID, UNKNOWN_TRANSACTION } from "../../common/mod.ts";
import { type CommandOf, hasControlRecords, isHole, type SegmentInfo } from "../../metadata/mod.ts";
import { type Routes, segmentsIn } from "../../controller/mod.ts";
import {
  type AbortedRange,
  type Control,
  CURSOR_RECORD_BYTES,
  decodeControl,
  decodeQueues,
  encodeMove,
  encodeQueuesRecords,
  encodeStep,
  encodeTable,
  isPlaceholder,
  LOST_QUEUES,
  NO_CONTROL,
  type ProducerTable,
} from "../../replication/mod.ts";
import type { Copies, Sealed, StateKind } from "./copies.ts";
import { PatchedLog } from "./patched_log.ts";
import { type SealedTransactions, TransactionReplay } from "./transaction_replay.ts";

/** Maximum number of aborted ranges in one control record. */
const RANGES_PER_RECORD = 4096;

/** Dependencies of {@link rebuildSegment}. */
export interface RebuildDeps {
  readonly segments: Pick<Routes["segments"], "manifests">;
  readonly copies: Pick<Copies, "mayHaveState" | "open">;
  readonly crc32c: Crc32c;
  /** Called after each chunk. It yields to other work, and throws if the node is stopping. */
  readonly pause: () => Promise<void>;
}

/** The result of a pass over a damaged segment. */
export interface Rebuilt {
  readonly log: PatchedLog;
  /** The parts of transactions whose outcome is lost. */
  readonly hidden: readonly AbortedRange[];
  readonly table: ProducerTable;
  /** Whether the segment's object in the bucket turned out to be missing or corrupt. */
  readonly isObjectDamaged: boolean;
  /** The length of the new log, and the state in its last control record. */
  readonly length: number;
  readonly control: Control;
}

type Write = (records: RecordBatch) => Promise<void>;

/** The newest queue state that depends on no lost record. An older state only causes redelivery. */
class QueueChain {
  /** A snapshot and the changes after it. */
  parts: Uint8Array[] = [];
  listsFrom: number | null = null;
  #lastAt: number | null = null;

  add(payload: Uint8Array, { listsFrom, queuesAt }: Control): void {
    const { bytes, previousAt } = decodeQueues(payload);
    if (previousAt === null) this.parts = [];
    else if (previousAt !== this.#lastAt) return;
    this.parts.push(bytes.slice());
    this.listsFrom = listsFrom;
    this.#lastAt = queuesAt;
  }
}

/**
 * Reads all copies of a segment, and passes the new log to `write`. Without `write`, it only
 * determines the loss.
 *
 * @param sealed.unread A range of offsets in earlier segments that can't be read. A transaction
 * that began there may be aborted in this segment, or still open. ⛔ Without a producer snapshot its
 * producer is unknown, so all transactions in that range are treated as aborted.
 * @throws {Error} if a replica or the bucket doesn't respond.
 */
export async function rebuildSegment(
  deps: RebuildDeps,
  sealed: Sealed & { unread?: Omit<AbortedRange, "producerId"> | null },
  write?: Write,
): Promise<Rebuilt> {
  const { partition, segment } = sealed;
  const seal = sealedTransactionsOf(sealed);
  const needs = {
    tableAt: partition.producersSegment === segment.number ||
      seal.committedBefore < segment.baseOffset,
    queuesAt: partition.queuesSegment === segment.number,
  };
  const { isObjectDamaged, isStartUnknown, last, log, queues, transactions } = await replay(
    deps,
    sealed,
    {
      needs,
      write,
    },
  );
  const mayLackHidden = segment.generation > 0 && log.lostControlCount > 0;
  const { aborted, hidden } = transactions.finish(seal, { mayLackHidden });
  const { table } = transactions;
  if (sealed.unread && isStartUnknown && log.lostControlCount > 0) {
    const range = { ...sealed.unread, producerId: GAP_PRODUCER_ID };
    aborted.unshift(range);
    hidden.unshift(range);
  }
  let control = { ...NO_CONTROL, cursor: last.cursor, extraBytes: last.extraBytes };
  let length = segment.length!;
  const add = (record: Uint8Array) => {
    control = decodeControl(record);
    length++;
    return write?.(batchOf(record, "control"));
  };
  if (hasControlRecords(segment)) {
    for (let at = 0; at < aborted.length; at += RANGES_PER_RECORD) {
      await add(
        encodeAborts(control, {
          ranges: aborted.slice(at, at + RANGES_PER_RECORD),
          position: length,
        }),
      );
    }
    if (table.size > 0 || aborted.length > 0 || last.tableAt !== null) {
      await add(encodeTable(control, { table, position: length, nowMs: 0 }));
    }
    if (queues.parts.length > 0 || needs.queuesAt || last.queuesAt !== null) {
      const state = queues.parts.length > 0 ? joinBytes(queues.parts) : Uint8Array.of(LOST_QUEUES);
      const place = { parts: [], listsFrom: queues.listsFrom, position: length };
      await add(encodeQueuesRecords(control, { ...place, queues: state })[0]!);
    }
    await add(encodeMove(control, control.cursor));
  }
  return { log, hidden, table, isObjectDamaged, length, control };
}

function encodeAborts(
  before: Control,
  { position, ranges }: { ranges: AbortedRange[]; position: number },
): Uint8Array {
  const { abortedFrom, abortsAt: beforeAt } = before.transactions;
  const nobody = {
    producerId: GAP_PRODUCER_ID,
    producerEpoch: 0,
    transaction: UNKNOWN_TRANSACTION,
  };
  return encodeStep(before, {
    step: { ...nobody, isBegin: false, aborts: { ranges, beforeAt } },
    transactions: {
      firstUnstableOffset: null,
      abortedFrom: Math.min(abortedFrom ?? Infinity, ...ranges.map(({ first }) => first)),
      abortsAt: position,
    },
  });
}

function sealedTransactionsOf({ partition, segment }: Sealed): SealedTransactions {
  const { firstUnstableOffset, producersSegment } = partition;
  const aborted = partition.aborted.filter(({ endOffset }) => endOffset > segment.baseOffset);
  const { abortedFrom = null } = aborted.find((each) => each.segment <= segment.number) ?? {};
  // Only a recovery's estimate has the same offset in both fields.
  const isExact = producersSegment === segment.number && segment.generation === 0 &&
    segment.count! > 0 &&
    (firstUnstableOffset === null || firstUnstableOffset !== abortedFrom);
  return {
    abortedFrom,
    firstUnstableOffset: isExact ? firstUnstableOffset : undefined,
    committedBefore: aborted.reduce(
      (min, each) => Math.min(min, each.abortedFrom),
      firstUnstableOffset ?? Infinity,
    ),
  };
}

interface Replayed extends Pick<Rebuilt, "isObjectDamaged" | "log"> {
  readonly transactions: TransactionReplay;
  readonly queues: QueueChain;
  /** The state in the last intact control record. */
  readonly last: Control;
  /** Whether no snapshot shows the transactions that were open at the start of the segment. */
  readonly isStartUnknown: boolean;
}

/**
 * @param options.needs The kinds of state to take from earlier segments if this one has no intact
 * snapshot.
 */
async function replay(
  deps: RebuildDeps,
  sealed: Sealed,
  { needs, write }: { needs: Partial<Record<StateKind, boolean>>; write?: Write | undefined },
): Promise<Replayed> {
  const { backup, copies } = deps.copies.open(sealed);
  const log = new PatchedLog(sealed.segment, { ...deps, copies });
  const transactions = new TransactionReplay();
  const at = { position: 0, offset: sealed.segment.baseOffset };
  let queues = new QueueChain();
  let last = NO_CONTROL;
  let needsTable = needs.tableAt === true;
  let isStartUnknown = false;
  const maybeInherit = async () => {
    const earlier = needsTable && !transactions.hasSnapshot &&
      await replayEarlier(deps, sealed, "tableAt");
    if (earlier) transactions.inherit(earlier.transactions, sealedTransactionsOf(sealed));
    if (earlier !== false) {
      isStartUnknown = earlier === null ||
        (earlier.isStartUnknown && !earlier.transactions.hasSnapshot);
    }
    needsTable = false;
  };
  for await (const chunk of log.chunks()) {
    const record = new RecordReader(chunk.bytes);
    for (; record.next(); at.position += record.positions, at.offset += record.offsets) {
      if (record.isControl && isPlaceholder(record.payload())) await maybeInherit();
      else if (record.isControl) {
        last = decodeControl(record.payload());
        if (last.queuesAt === at.position) queues.add(record.payload(), last);
      }
      transactions.add(record, at);
    }
    await write?.(chunk);
    await deps.pause();
  }
  // Metadata may say that this segment has the latest producer or queue state, although it never
  // had any. A recovery assumes so if it can't read the segment's last control record. So take any
  // missing state from earlier segments.
  await maybeInherit();
  if (needs.queuesAt && queues.parts.length === 0) {
    queues = (await replayEarlier(deps, sealed, "queuesAt"))?.queues ?? queues;
  }
  return {
    log,
    transactions,
    queues,
    last,
    isStartUnknown,
    isObjectDamaged: backup?.isObjectDamaged ?? false,
  };
}

/**
 * Finds the newest earlier segment that has this kind of state (producers or queues), and replays
 * it. Returns `null` if that segment no longer exists.
 */
async function replayEarlier(
  deps: RebuildDeps,
  { partition, segment: later }: Sealed,
  kind: StateKind,
): Promise<Replayed | null> {
  for (const entry of partition.segments.filter(({ number }) => number < later.number).reverse()) {
    for (const segment of [...await segmentsIn(deps, { partition, entry })].reverse()) {
      if (segment.number >= later.number) continue;
      // ⛔ Stop searching at a segment whose control records are gone. They may have ended
      // transactions that an older producer table still shows as open.
      if (!hasControlRecords(segment) || isHole(segment)) return null;
      const sealed = { partition, segment };
      if (segment.length === segment.count || !await deps.copies.mayHaveState(sealed, kind)) {
        continue;
      }
      return await replay(deps, sealed, { needs: { [kind]: true } });
    }
  }
  return null;
}

/** Returns the fields of `salvageSegment` that describe the old and the new log. */
export function salvagedFieldsOf(
  { count, replicaChanges }: SegmentInfo,
  { control, hidden, length, log }: Pick<Rebuilt, "control" | "hidden" | "length" | "log">,
): Omit<CommandOf<"salvageSegment">, "generation" | "kind" | "partition" | "replicas" | "segment"> {
  const ranges = [
    ...log.lost,
    ...hidden.map(({ first, last }) => ({ firstOffset: first, endOffset: last + 1 })),
  ];
  const first = ranges.reduce((first, { firstOffset }) => Math.min(first, firstOffset), Infinity);
  const end = ranges.reduce((end, { endOffset }) => Math.max(end, endOffset), 0);
  return {
    expectedChanges: replicaChanges,
    length,
    bytes: log.batchBytes + CURSOR_RECORD_BYTES * (length - count!),
    timestampMsMax: log.timestampMsMax,
    abortedFrom: control.transactions.abortedFrom,
    lost: first < end ? { first, end } : null,
  };
}
