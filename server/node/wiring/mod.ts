/**
 * Creates and connects the components of a node, layer by layer. It contains no policy.
 * `services.ts` calls it.
 *
 * A layer receives the layers below it as values. The layers above it don't exist yet when it is
 * created, so it gets a function, `later()`, that returns them. Only callbacks may call `later()`,
 * because it throws until all layers exist.
 *
 * @module
 */

import type { BucketCode } from "../../features/backup/feature.ts";
import type { Fences } from "../../replication/mod.ts";
import { type Base, type ServicesDeps, wireBase } from "./base.ts";
import { type BrokerLayer, wireBroker } from "./broker.ts";
import { type ClusterLayer, wireCluster } from "./cluster.ts";
import { type LivenessLayer, wireLiveness } from "./liveness.ts";
import { type ReplicationLayer, wireReplication } from "./replication.ts";
import { type RoutingLayer, wireRouting } from "./routing.ts";

/** The components of all layers. */
export interface Components
  extends LivenessLayer, ReplicationLayer, RoutingLayer, ClusterLayer, BrokerLayer {
  readonly base: Base;
}

/** Creates all components. `bucketCode` is `undefined` if the node has no bucket. */
export function wireComponents(
  deps: ServicesDeps,
  { bucketCode, fences }: { bucketCode: BucketCode | undefined; fences: Fences },
): Components {
  const later = () => components;
  const base: Base = wireBase(deps, () => liveness);
  const liveness = wireLiveness(base, { later });
  const replication = wireReplication(base, { ...liveness, bucketCode, fences, later });
  const routing = wireRouting(base, { ...liveness, ...replication, later });
  const cluster = wireCluster(base, { ...liveness, ...replication, ...routing, later });
  const lower = { ...liveness, ...replication, ...routing, ...cluster };
  const components: Components = { base, ...lower, ...wireBroker(base, lower) };
  return components;
}
