/**
 * `watch`: shows a periodically refreshed view of the cluster.
 *
 * @module
 */

import type { WalrusClient } from "../../client/mod.ts";
import type { Cluster, TopicPage } from "../../server/protocols/http/api.ts";
import { printableJson } from "../../world/mod.ts";
import { describeError, EXIT, type Output, OutputError, screenSize } from "../common/mod.ts";
import { pause } from "./signals.ts";
import { clusterLine, clusterScreen, type ClusterSnapshot } from "./cluster_view.ts";
import { listOf } from "./lists.ts";

/** Flags of `watch`. */
export interface WatchFlags {
  /** In milliseconds. */
  interval: number;
  count?: number;
  json?: boolean;
}

/** Escape sequences that enter and leave the alternate screen, and hide and show the cursor. */
const ENTER_SCREEN = "\x1b[?1049h\x1b[?25l";
const LEAVE_SCREEN = "\x1b[?25h\x1b[?1049l";
const HOME = "\x1b[H";
const CLEAR_LINE = "\x1b[K";
const CLEAR_BELOW = "\x1b[J";

/**
 * Refreshes the view until `signal` aborts or `--count` is reached. Returns the exit code.
 *
 * @throws {ClientError} if the first update fails. Later errors are displayed, not thrown.
 */
export async function watchCluster(
  client: WalrusClient,
  { flags, signal, output }: { flags: WatchFlags; signal: AbortSignal; output: Output },
): Promise<number> {
  const isFullScreen = output.isTerminal && !flags.json && flags.count !== 1;
  let before: ClusterSnapshot | null = null;
  let isScreenActive = false;
  try {
    for (let remaining = flags.count ?? Infinity; remaining > 0 && !signal.aborted; remaining--) {
      try {
        const now: ClusterSnapshot = await readCluster(client, flags);
        if (signal.aborted) break;
        if (isFullScreen && !isScreenActive) {
          isScreenActive = true;
          output.out(ENTER_SCREEN);
        }
        draw({ now, before }, { output, isFullScreen, isJson: flags.json ?? false });
        before = now;
      } catch (error) {
        const isOutputClosed = error instanceof Deno.errors.BrokenPipe ||
          error instanceof OutputError;
        if (before === null || isOutputClosed) throw error;
        printError(error, { output, isFullScreen });
      }
      if (remaining > 1) await pause(flags.interval, signal);
    }
  } finally {
    if (isScreenActive) output.out(LEAVE_SCREEN);
  }
  return EXIT.ok;
}

async function readCluster(client: WalrusClient, { json }: WatchFlags): Promise<ClusterSnapshot> {
  const [cluster, topics] = await Promise.all([
    client.http<Cluster>("GET /v1/cluster"),
    // The screen needs only the first page of topics.
    json
      ? listOf(client, "topics")
      : client.http<TopicPage>("GET /v1/topics").then(({ topics }) => topics),
  ]);
  return { cluster, topics };
}

function draw(
  change: { now: ClusterSnapshot; before: ClusterSnapshot | null },
  { output, isFullScreen, isJson }: { output: Output; isFullScreen: boolean; isJson: boolean },
): void {
  if (isJson) {
    const { cluster, topics } = change.now;
    return output.out(`${printableJson({ ...cluster, topics })}\n`);
  }
  const size = screenSize();
  if (!isFullScreen) {
    const lines = output.isTerminal
      ? clusterScreen(change, { ...size, rows: Infinity, paint: output.paint })
      : [clusterLine(change)];
    return output.out(lines.map((line) => `${line}\n`).join(""));
  }
  // Leave the last line empty, because filling it would scroll the screen.
  const hint = output.paint("dim", "Press q to quit.");
  const lines = clusterScreen(change, { ...size, rows: size.rows - 2, paint: output.paint });
  output.out(HOME + [...lines, "", hint].join(`${CLEAR_LINE}\r\n`) + CLEAR_LINE + CLEAR_BELOW);
}

function printError(
  error: unknown,
  { output, isFullScreen }: { output: Output; isFullScreen: boolean },
): void {
  const line = `walrus: ${describeError(error, { withStack: false })}`;
  if (isFullScreen) output.out(`${HOME}${output.paint("red", line)}${CLEAR_LINE}`);
  else output.error(`${line}\n`);
}
