/**
 * The report of open transactions. Partition leaders list their open transactions in their status,
 * and the coordinator adds the transactional id and owner. A transaction is hanging if it is open
 * in a partition but unknown to the coordinator.
 *
 * @module
 */

import { type Clock, suggestCommand } from "../../../world/mod.ts";
import {
  type ClusterProblem,
  listNames,
  NAMED_MAX,
  type OpenTransaction,
  UNKNOWN_TRANSACTION,
  withLimit,
} from "../../common/mod.ts";
import type { TransactionCalls } from "./transaction_calls.ts";
import { parsePartitionName } from "../../metadata/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../../metrics/mod.ts";
import type { TransactionsReport } from "./report_schema.ts";

/**
 * Maximum number of partitions that a node reports. Those with the oldest open transactions are
 * chosen.
 */
const WAITING_MAX = 100;
/**
 * Age at which `check` lists a transaction, and the report tests whether it is hanging, in
 * milliseconds.
 */
export const OLD_TRANSACTION_MS = 10_000;
/** Maximum number of partitions to examine, oldest transaction first. Each costs a few RPCs. */
const EXAMINED_MAX = 20;
const COORDINATOR_WAIT_MS = 400;

type Row = TransactionsReport[number];

/** A partition with its oldest open transaction. */
export interface WaitingPartition {
  partition: string;
  /** This field and `transaction` are 64-bit integers in decimal notation. */
  producerId: string;
  transaction: string;
  openMs: number;
  /** Offset of the transaction's first message. `read_committed` consumers stop here. */
  lastStableOffset: number;
  /** Number of messages at or above the last stable offset. */
  heldMessages: number;
}

/**
 * Returns the partitions with the oldest open transactions. `oldest` has one entry per locally led
 * partition.
 */
export function waitingPartitions(oldest: readonly OpenTransaction[]): WaitingPartition[] {
  return oldest.toSorted((a, b) => b.openMs - a.openMs).slice(0, WAITING_MAX).map((open) => ({
    partition: open.partition,
    producerId: `${open.producerId}`,
    transaction: `${open.transaction}`,
    openMs: Math.round(open.openMs),
    lastStableOffset: open.openFrom,
    heldMessages: Math.max(0, open.endOffset - open.openFrom),
  }));
}

/** Declares the metrics of open transactions. Each node reports the partitions that it leads. */
export function transactionMetrics(waiting: () => readonly WaitingPartition[]): Metrics {
  const rows = () =>
    waiting().map((row) => {
      const { index, topic } = parsePartitionName(row.partition);
      return { ...row, topic, partition: index };
    });
  return [
    defineRowMetrics(
      { rows, labels: ["topic", "partition"] },
      {
        walrus_transaction_oldest_open_age_seconds: gauge(
          "Age of a partition's oldest open transaction. Each node exports the 100 partitions with the oldest transactions.",
          (row) => row.openMs / 1000,
        ),
        walrus_partition_last_stable_offset_lag_records: gauge(
          "High watermark minus last stable offset. Each node exports the 100 partitions with the oldest open transactions.",
          (row) => row.heldMessages,
        ),
      },
    ),
  ];
}

/** Input of {@link transactionsReport}. */
export interface TransactionsView {
  /** The statuses of all nodes that responded. */
  readonly statuses: readonly { readonly openTransactions: readonly WaitingPartition[] }[];
  readonly calls: Pick<TransactionCalls, "idOf" | "list" | "producers">;
  /** Returns the committed offsets of all groups in a partition. */
  readonly positionsIn: (partition: string) => Promise<ReadonlyMap<string, number>>;
  /** Whether a `read_committed` consumer at this offset has a message to read. */
  readonly hasMessageAt: (partition: string, offset: number) => Promise<boolean>;
  /** Returns the `read_committed` queues of a partition. */
  readonly queuesOf: (partition: string) => string[];
  readonly wallMs: number;
}

/** Reports the transactions that are open or completing, oldest first. */
export async function transactionsReport(view: TransactionsView): Promise<TransactionsReport> {
  const rows = new Map<string, Row>();
  for (const { producerId, startedMs, ...listed } of await view.calls.list()) {
    const { groups, owner, partitions, state, timeoutMs, transactionalId } = listed;
    rows.set(`${producerId}`, {
      transactionalId,
      producerId: `${producerId}`,
      version: `${startedMs}`,
      owner,
      timeoutMs,
      partitions: [...partitions],
      groups: [...groups],
      waiting: [],
      state: state === "committing" || state === "aborting" ? state : "open",
      openMs: Math.max(0, Math.round(view.wallMs - startedMs)),
    });
  }
  const waiting = view.statuses.flatMap((status) => status.openTransactions)
    .sort((a, b) => b.openMs - a.openMs);
  const details = await Promise.all(
    waiting.slice(0, EXAMINED_MAX).map(async (each) => ({
      // A transaction whose number was lost is the one that its producer has open.
      isHanging: !(each.transaction === `${UNKNOWN_TRANSACTION}` && rows.has(each.producerId)) &&
        await isHanging(view, each),
      groups: await blockedGroups(view, each).catch(() => null),
    })),
  );
  for (const [i, each] of waiting.entries()) {
    const { groups = null, isHanging = false } = details[i] ?? {};
    const key = isHanging ? `hanging ${each.producerId}` : each.producerId;
    const row = rows.get(key) ?? (isHanging ? hangingRow(each) : null);
    if (row === null) continue; // it has completed in the meantime
    const { heldMessages: messageCount, partition, lastStableOffset } = each;
    const queues = view.queuesOf(partition);
    rows.set(key, {
      ...row,
      partitions: [...new Set([...row.partitions, partition])],
      waiting: [...row.waiting, { partition, lastStableOffset, messageCount, groups, queues }],
    });
  }
  return [...rows.values()].sort((a, b) => b.openMs - a.openMs);
}

/** An old transaction with pending offsets. Consumers can't start from those until it ends. */
export interface OffsetHolder {
  /** `null` if the caller may not describe it. */
  readonly transactionalId: string | null;
  readonly openMs: number;
  readonly timeoutMs: number;
}

/** Returns the oldest holder of each group's offsets, or none if the coordinator is slow. */
export async function offsetHolders(
  calls: Pick<TransactionCalls, "list">,
  clock: Clock,
): Promise<Map<string, OffsetHolder>> {
  const holders = new Map<string, OffsetHolder>();
  const listed = calls.list().catch(() => []);
  if (!await withLimit(clock, COORDINATOR_WAIT_MS, listed)) return holders;
  for (const { groups, startedMs, timeoutMs, transactionalId } of (await listed).toReversed()) {
    const openMs = Math.round(clock.wallMs() - startedMs);
    if (openMs < OLD_TRANSACTION_MS) continue;
    for (const group of groups) holders.set(group, { transactionalId, openMs, timeoutMs });
  }
  return holders;
}

function hangingRow({ openMs, producerId, transaction }: WaitingPartition): Row {
  const unknown = { transactionalId: null, owner: null, timeoutMs: null };
  return {
    ...unknown,
    producerId,
    version: `hanging-${transaction}`,
    openMs,
    state: "hanging",
    partitions: [],
    groups: [],
    waiting: [],
  };
}

/**
 * Query the partition again after the coordinator. Otherwise a transaction that just completed
 * seems to hang.
 */
async function isHanging({ calls }: TransactionsView, waiting: WaitingPartition): Promise<boolean> {
  const transaction = BigInt(waiting.transaction);
  if (waiting.openMs < OLD_TRANSACTION_MS || await calls.idOf(transaction) !== null) return false;
  const producers = await calls.producers(waiting.partition).catch(() => []);
  return producers.some((each) => each.transaction === transaction && each.openFrom !== null);
}

/**
 * Returns the groups that have read all committed messages before the last stable offset. A group
 * past it uses `read_uncommitted`, and isn't blocked.
 */
async function blockedGroups(
  { hasMessageAt, positionsIn }: TransactionsView,
  { partition, lastStableOffset }: WaitingPartition,
): Promise<string[]> {
  const positions = [...await positionsIn(partition)].filter(([, at]) => at <= lastStableOffset);
  let lowest = Infinity;
  for (const offset of new Set(positions.map(([, at]) => at).sort((a, b) => b - a))) {
    if (offset < lastStableOffset && await hasMessageAt(partition, offset)) break;
    lowest = offset;
  }
  return positions.flatMap(([group, at]) => at >= lowest ? [group] : []).sort();
}

/** Reports the oldest transactions as problems. A transaction within its timeout is only a note. */
export function transactionProblems(report: TransactionsReport): ClusterProblem[] {
  const problems = report.filter(({ openMs }) => openMs >= OLD_TRANSACTION_MS).map(problemOf);
  const isNote = ({ severity }: ClusterProblem) => Number(severity === "note");
  return problems.sort((a, b) => isNote(a) - isNote(b)).slice(0, NAMED_MAX);
}

function problemOf(row: Row): ClusterProblem {
  const { transactionalId: id, openMs, owner, partitions, producerId, state, timeoutMs } = row;
  const user = owner ? ` of user ${owner}` : "";
  const subject = id === null ? `of producer ${producerId}` : `${id}${user}`;
  const text = `the transaction ${subject} has been open for ${seconds(openMs)}${impactOf(row)}`;
  const abort = suggestCommand("walrus cli transactions abort", [`${producerId}`]);
  if (state === "hanging") {
    const advice =
      `It is hanging: the coordinator has no record of it, so it never times out. Abort it: ${abort}`;
    return { severity: "error", text, advice };
  }
  if (state === "open") {
    const timeout = seconds(timeoutMs!);
    const advice = `It times out after ${timeout}. If its producer is down, run: ${abort}`;
    return { severity: "note", text, advice };
  }
  const partitionNames = listNames(partitions);
  const advice = `It is ${state}, and completes when writes to ${partitionNames} succeed again`;
  return { severity: "warning", text, advice };
}

function impactOf({ groups, waiting }: Row): string {
  const readers = (["groups", "queues"] as const).flatMap((kind) => {
    const names = [...new Set(waiting.flatMap((each) => each[kind] ?? []))];
    return names.length === 0 ? [] : `${kind}: ${listNames(names)}`;
  });
  const impacts: string[] = [];
  if (waiting.length > 0) {
    const partitions = listNames(waiting.map(({ partition }) => partition));
    const names = readers.length === 0 ? "" : ` (${readers.join("; ")})`;
    impacts.push(`blocks read_committed consumers of ${partitions}${names}`);
  }
  if (groups.length > 0) impacts.push(`holds the offsets of group ${listNames(groups)}`);
  return impacts.length === 0 ? "" : `: it ${impacts.join(", and ")}`;
}

function seconds(ms: number): string {
  return `${Math.round(ms / 1000)} s`;
}
