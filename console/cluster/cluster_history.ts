/**
 * Records per-node time series for the charts.
 *
 * @module
 */

import { useRef } from "preact/hooks";
import type { Cluster, History, Node } from "../api/mod.ts";
import type { Line } from "../ui/mod.ts";

/**
 * Adds each new cluster status to the time series. It does so during rendering, not in an effect,
 * so that the charts of the same render already show the new sample.
 */
export function useClusterHistory(history: History, cluster: Cluster | null): void {
  const last = useRef<Cluster | null>(null);
  if (last.current === cluster) return;
  last.current = cluster;
  const atMs = Date.now();
  for (const { appended, commitMs, id, lastHour } of cluster?.nodes ?? []) {
    if (history.samplesOf(`node ${id} messages`).length === 0) addLastHour(history, id, lastHour);
    history.add(`node ${id} messages`, appended?.messageCount ?? null, atMs);
    history.add(`node ${id} bytes`, appended?.bytes ?? null, atMs);
    history.add(`node ${id} latency`, commitMs?.p99 ?? null, atMs);
  }
}

/** Backfills the history with the node's own samples of the last hour. */
function addLastHour(history: History, id: number, lastHour: Node["lastHour"]): void {
  const nowMs = Date.now();
  for (const [index, secondsAgo] of lastHour?.secondsAgo.entries() ?? []) {
    const atMs = nowMs - 1000 * secondsAgo;
    history.add(`node ${id} messages`, lastHour!.messages[index]!, atMs);
    history.add(`node ${id} bytes`, lastHour!.bytes[index]!, atMs);
    history.add(`node ${id} latency`, lastHour!.commitP99Ms[index]!, atMs);
  }
}

/**
 * Returns one chart line per node. With `as: "rates"`, counters are converted to rates per second.
 */
export function nodeLines(
  history: History,
  nodes: readonly Node[],
  { of, as }: { of: "messages" | "bytes" | "latency"; as: "rates" | "values" },
): Line[] {
  return nodes.map(({ id, isLive }) => {
    const name = `node ${id} ${of}`;
    return {
      label: `Node ${id}`,
      colour: nodeColour(id),
      isDown: !isLive,
      samples: as === "rates" ? history.ratesOf(name) : history.samplesOf(name),
    };
  });
}

/** Number of node colours in the style sheet. */
const NODE_COLOURS = 8;

/** Returns the CSS custom property that holds a node's colour. */
export function nodeColour(id: number): string {
  return `--node-${(id + NODE_COLOURS - 1) % NODE_COLOURS + 1}`;
}
