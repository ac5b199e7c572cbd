/**
 * The RPC services that handle requests forwarded by other nodes. Each is declared next to its
 * caller.
 *
 * @module
 */

import type { Endpoints } from "../rpc/mod.ts";
import { serveAppends } from "./append/mod.ts";
import { serveAborts } from "./fetch/abort_lists.ts";
import { serveConsume } from "./fetch/route_consume.ts";
import { serveEndOffsets } from "./fetch/end_offsets.ts";
import { serveSegmentReads } from "./fetch/segment_reads.ts";
import type { Routes } from "./routing/routes.ts";
import { serveMarkers } from "./transaction_router.ts";
import { serveLeaderReads, type WatermarkWatcher } from "./wait/watermark_watcher.ts";

/** Returns the endpoints of all partition services. */
export function servePartitions(routes: Routes, watermarkWatcher: WatermarkWatcher): Endpoints[] {
  return [
    serveAppends(routes),
    serveConsume(routes),
    serveSegmentReads(routes),
    serveLeaderReads(routes, watermarkWatcher),
    serveAborts(routes),
    serveEndOffsets(routes),
    serveMarkers(routes),
  ];
}
