/**
 * The transactions that readers wait for. Leaders of partitions know what is open there, and tell it in their status. The
 * coordinator knows whose it is. What is open in a partition and unknown to the coordinator hangs.
 *
 * @module
 */

import type { OpenTransaction, TransactionsReport } from "../common/mod.ts";
import type { TransactionCalls } from "../features/transactions/mod.ts";
import { parsePartitionName } from "../metadata/mod.ts";
import { defineRowMetrics, gauge, type Metrics } from "../metrics/mod.ts";
import type { ClusterProblem } from "./problem.ts";

/** Partitions that a node reports: those whose readers have waited longest. */
const WAITING_MAX = 100;
/** From this age on, `check` names a transaction, and the coordinator is asked whether it hangs, milliseconds. */
export const OLD_TRANSACTION_MS = 10_000;
/** So many of the oldest partitions are examined. Each takes a few calls. */
const EXAMINED_MAX = 20;
/** Transactions among the problems of a cluster, and partitions and groups in the text of each. */
const NAMED_MAX = 3;

type Row = TransactionsReport[number];

/** A partition with its oldest open transaction. */
export interface WaitingPartition {
  partition: string;
  /** Decimal numbers with 64 bits. */
  producerId: string;
  transaction: string;
  openMs: number;
  /** Offset of the transaction's first message. Readers of committed messages wait there. */
  lastStableOffset: number;
  /** Messages from there on. */
  heldMessages: number;
}

/** Returns the partitions whose readers have waited longest. `oldest`: of each partition that the node leads. */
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
  return [defineRowMetrics({ rows, labels: ["topic", "partition"] }, {
    walrus_transaction_oldest_open_age_seconds: gauge(
      "Age of a partition's oldest open transaction. Only the 100 oldest of a node.",
      (row) => row.openMs / 1000,
    ),
    walrus_partition_last_stable_offset_lag_records: gauge(
      "High watermark minus last stable offset, for the same partitions.",
      (row) => row.heldMessages,
    ),
  })];
}

/** What the report is made from. */
export interface TransactionsView {
  /** Of all nodes that have answered. */
  readonly statuses: readonly { readonly openTransactions: readonly WaitingPartition[] }[];
  readonly calls: Pick<TransactionCalls, "idOf" | "list" | "producers">;
  /** The positions of all groups in a partition. */
  readonly positionsIn: (partition: string) => Promise<ReadonlyMap<string, number>>;
  readonly wallMs: number;
}

/** Reports the transactions that are open or ending, the oldest first. */
export async function transactionsReport(view: TransactionsView): Promise<TransactionsReport> {
  const rows = new Map<string, Row>();
  for (const { producerId, startedMs, ...known } of await view.calls.list()) {
    const { groups, owner, partitions, state, timeoutMs, transactionalId: id } = known;
    rows.set(`${producerId}`, {
      id,
      producerId: `${producerId}`,
      owner,
      timeoutMs,
      partitions,
      groups,
      waiting: [],
      state: state === "committing" || state === "aborting" ? state : "open",
      openMs: Math.max(0, Math.round(view.wallMs - startedMs)),
    });
  }
  const waiting = view.statuses.flatMap((status) => status.openTransactions)
    .sort((a, b) => b.openMs - a.openMs);
  const examined = await Promise.all(
    waiting.slice(0, EXAMINED_MAX).map(async (each) => ({
      isHanging: await isHanging(view, each),
      groups: await groupsBefore(view, each),
    })),
  );
  for (const [i, each] of waiting.entries()) {
    const { groups = null, isHanging = false } = examined[i] ?? {};
    const key = isHanging ? `hanging ${each.producerId}` : each.producerId;
    const row = rows.get(key) ?? (isHanging ? hangingRow(each) : null);
    if (row === null) continue; // it has ended meanwhile
    const { heldMessages: messages, partition, lastStableOffset } = each;
    rows.set(key, {
      ...row,
      partitions: [...new Set([...row.partitions, partition])],
      waiting: [...row.waiting, { partition, lastStableOffset, messages, groups }],
    });
  }
  return [...rows.values()].sort((a, b) => b.openMs - a.openMs);
}

function hangingRow({ openMs, producerId }: WaitingPartition): Row {
  const unknown = { id: null, owner: null, timeoutMs: null };
  return {
    ...unknown,
    producerId,
    openMs,
    state: "hanging",
    partitions: [],
    groups: [],
    waiting: [],
  };
}

/** ⛔ The partition is asked again after the coordinator. Otherwise one that has just ended would seem to hang. */
async function isHanging({ calls }: TransactionsView, waiting: WaitingPartition): Promise<boolean> {
  const transaction = BigInt(waiting.transaction);
  if (waiting.openMs < OLD_TRANSACTION_MS || await calls.idOf(transaction) !== null) return false;
  const producers = await calls.producers(waiting.partition).catch(() => []);
  return producers.some((each) => each.transaction === transaction && each.openFrom !== null);
}

/** Those behind the stable end read uncommitted messages, and don't wait. */
async function groupsBefore(
  { positionsIn }: TransactionsView,
  { partition, lastStableOffset }: WaitingPartition,
): Promise<string[] | null> {
  const positions = await positionsIn(partition).catch(() => null);
  return positions &&
    [...positions].flatMap(([group, at]) => at <= lastStableOffset ? [group] : []).sort();
}

/** The oldest transactions as problems of the cluster. One that is within its timeout is only a note. */
export function transactionProblems(report: TransactionsReport): ClusterProblem[] {
  const problems = report.filter(({ openMs }) => openMs >= OLD_TRANSACTION_MS).map(problemOf);
  const isNote = ({ severity }: ClusterProblem) => Number(severity === "note");
  return problems.sort((a, b) => isNote(a) - isNote(b)).slice(0, NAMED_MAX);
}

function problemOf(row: Row): ClusterProblem {
  const { id, openMs, owner, partitions, producerId, state, timeoutMs, waiting } = row;
  const whose = id === null ? `of producer ${producerId}` : `${id}${owner ? ` of ${owner}` : ""}`;
  const groups = [...new Set(waiting.flatMap(({ groups }) => groups ?? []))];
  const readers = waiting.length === 0
    ? ""
    : `: readers of ${named(waiting.map(({ partition }) => partition))} wait for it` +
      (groups.length === 0 ? "" : ` (groups: ${named(groups)})`);
  const text = `the transaction ${whose} has been open for ${seconds(openMs)}${readers}`;
  const abort = `walrus cli transactions abort ${producerId}`;
  if (state === "hanging") {
    const advice = `It hangs: its coordinator has lost it, so no timeout ends it. End it: ${abort}`;
    return { severity: "error", text, advice };
  }
  if (state === "open") {
    const advice = `It is aborted after ${seconds(timeoutMs!)}. If its producer is gone: ${abort}`;
    return { severity: "note", text, advice };
  }
  const advice = `It is ${state}, and ends when ${named(partitions)} can be written again`;
  return { severity: "warning", text, advice };
}

function named(names: readonly string[]): string {
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : "";
  return `${names.slice(0, NAMED_MAX).join(", ")}${more}`;
}

function seconds(ms: number): string {
  return `${Math.round(ms / 1000)} s`;
}
