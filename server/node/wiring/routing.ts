/**
 * Wires the routing of appends, fetches and long polls to partition leaders.
 *
 * @module
 */

import type { Features } from "../../features/mod.ts";
import { Routes, Takeovers, WatermarkWatcher } from "../../controller/mod.ts";
import type { Base } from "./base.ts";
import type { LivenessLayer } from "./liveness.ts";
import type { ReplicationLayer } from "./replication.ts";

/** The components that {@link wireRouting} creates. */
export interface RoutingLayer {
  readonly routes: Routes;
  readonly takeovers: Takeovers;
  readonly watermarkWatcher: WatermarkWatcher;
}

interface RoutingDeps extends LivenessLayer, ReplicationLayer {
  readonly later: () => { features: Features };
}

/** Creates the components. It doesn't start them. */
export function wireRouting(base: Base, deps: RoutingDeps): RoutingLayer {
  const { machine } = base;
  const { later, liveness, segments, unavailableNodes } = deps;
  const routes = new Routes({
    ...base,
    segments,
    joinTransaction: (join) => later().features.transactions.calls.transactionAdmin.join(join),
  });
  const watermarkWatcher = new WatermarkWatcher(routes);
  const takeovers = new Takeovers({
    ...base,
    watermarkWatcher,
    isLeaving: (id) => !liveness.isLive(id) || unavailableNodes.has(machine.state.nodes.get(id)!),
  });
  return { routes, takeovers, watermarkWatcher };
}
