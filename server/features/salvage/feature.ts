/**
 * Adds the salvage of damaged segments to a node. A *salvage* rewrites a sealed segment of which no
 * replica is complete, from the records that are left. An operator must accept any loss, except
 * that of unsynced records. The states are in `salvager.ts`.
 *
 * @module
 */

import { ByteReader, bytes, orNull } from "../../../world/mod.ts";
import { RejectedError } from "../../common/mod.ts";
import { defineMetrics, gauge } from "../../metrics/mod.ts";
import { ProducerTable, type SegmentTarget, segmentWith } from "../../replication/mod.ts";
import { binary, defineService, rpc, serve } from "../../rpc/mod.ts";
import type { Feature, NodeContext } from "../contract/mod.ts";
import { Copies } from "./copies.ts";
import type { DamagedSegment } from "./damage_report.ts";
import { HeldState, type HeldStateDeps } from "./held_state.ts";
import { REPORTED_MAX, Salvager, type SalvagerDeps } from "./salvager.ts";
import { tailDamageOf } from "./tail_report.ts";
import type { SalvageCalls } from "./call_table.ts";

const SALVAGE_RPC = defineService("salvage", {
  accept: rpc<string, boolean>(),
  producers: rpc<SegmentTarget, Uint8Array | null>({ response: binary(orNull(bytes)) }),
});

/** The salvage feature. */
export interface SalvageFeature extends Feature<SalvageCalls> {
  readonly report: () => DamagedSegment[];
  /**
   * Reports that the segment `target` may have no complete copy. That starts a check of all
   * segments for which this is suspected, unless `target` is already among them.
   */
  readonly requestPass: (target: SegmentTarget) => void;
  readonly isSalvaging: (partition: string) => boolean;
  /**
   * Returns the producer table that the examining node has rebuilt. `null` means unknown, never
   * empty.
   */
  readonly producersOf: (target: SegmentTarget) => Promise<ProducerTable | null>;
}

/** Creates the node's salvager. It has no timer while no segment is suspect. */
export function salvageFeature(
  deps: SalvagerDeps & HeldStateDeps & Pick<NodeContext, "raft">,
): SalvageFeature {
  const { backup, clock, metadata, nodeId, peers, raft } = deps;
  const copies = new Copies(deps);
  const heldState = new HeldState(deps, copies);
  const salvager = new Salvager(deps, { copies, heldState });
  const { tails } = deps.routes.segments.replicas;
  const report = () =>
    [...salvager.report, ...tails.committed.map((tail) => tailDamageOf(tail, nodeId))].slice(
      0,
      REPORTED_MAX,
    );
  const accept = async (id: string) => {
    const tail = tails.committed.find((each) => tailDamageOf(each, nodeId).id === id);
    if (tail === undefined) return salvager.accept(id);
    await tails.discard(tail);
    return true;
  };
  const producers = (target: SegmentTarget) => salvager.producersOf(target);
  // Until then, the node replays old metadata, in which a deleted replica seems to be missing.
  let isRegistered = false;
  const requestPass = (target?: SegmentTarget) => {
    if (isRegistered) salvager.check(target);
  };
  backup?.onUnreadable(requestPass);
  return {
    calls: {
      async acceptLoss({ id, node }) {
        if (await (node === nodeId ? accept(id) : SALVAGE_RPC.accept.call(peers, node, id))) return;
        throw new RejectedError(`the loss ${id} is no longer current: list the damage again`);
      },
    },
    endpoints: [copies.endpoints, heldState.endpoints, serve(SALVAGE_RPC, { accept, producers })],
    metrics: [defineMetrics({
      walrus_damaged_segments: gauge(
        "Segments without a complete copy, reported by one node each. Capped at 100. See `walrus cli damage list`.",
        () => report().length,
      ),
    })],
    onRegistered() {
      isRegistered = true;
      requestPass();
    },
    metadataChanged(change) {
      if ((change === null || change.kind === "node") && metadata.state.declaredLost.size > 0) {
        requestPass();
      }
    },
    // Nothing expires. This periodic call picks up unreadable backup objects.
    expire: () => Promise.resolve(backup?.unreadable().forEach((target) => requestPass(target))),
    stop: () => salvager.stop(),
    report,
    requestPass,
    isSalvaging: (partition) => salvager.rewriting === partition,
    async producersOf(target) {
      const segment = segmentWith(metadata.state, target);
      const node = segment && (copies.holdersOf(segment)[0] ?? raft.status.leader);
      if (!node || !deps.isLive(node)) return null;
      const table =
        await (node === nodeId
          ? producers(target)
          : SALVAGE_RPC.producers.call(peers, node, target));
      return table && ProducerTable.read(new ByteReader(table), clock.nowMs());
    },
  };
}
