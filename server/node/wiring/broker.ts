/**
 * Wires the features, and the broker that the protocols call.
 *
 * @module
 */

import { grantedAclsOf } from "../../auth/mod.ts";
import { type ClusterBroker, createBroker, IsolationDetector } from "../../broker/mod.ts";
import { createFeatures, type Features } from "../../features/mod.ts";
import { kafkaSources } from "../../protocols/kafka/client/mod.ts";
import { diagnosticsOf } from "../../reports/mod.ts";
import { type Base, readOnlyOf } from "./base.ts";
import type { ClusterLayer } from "./cluster.ts";
import type { LivenessLayer } from "./liveness.ts";
import type { ReplicationLayer } from "./replication.ts";
import type { RoutingLayer } from "./routing.ts";
import { ConsumerHistory } from "../../features/lag/mod.ts";

/** The components that {@link wireBroker} creates. */
export interface BrokerLayer {
  readonly broker: ClusterBroker;
  readonly diagnostics: () => ReturnType<typeof diagnosticsOf>;
  readonly features: Features;
  readonly history: ConsumerHistory;
}

interface BrokerDeps extends LivenessLayer, ReplicationLayer, RoutingLayer, ClusterLayer {}

/** Creates the components. It doesn't start them. */
export function wireBroker(base: Base, deps: BrokerDeps): BrokerLayer {
  const { clock, metadata, world } = base;
  const { health, liveness, placer } = deps;
  const { bucket, leadershipChecks, link, segments } = deps;
  const { routes, takeovers, watermarkWatcher } = deps;
  const { catchUp, laggingNodes, repair, secretRotation, usableNodes } = deps;
  const isolation = new IsolationDetector(base);
  const context = {
    ...base,
    liveness,
    placer,
    segments,
    link,
    routes,
    watermarkWatcher,
    takeovers,
    isolation,
    isUsable: (node: number) => usableNodes.has(node),
    grantedAclsOf: (user: string) => grantedAclsOf(metadata.state, user),
    broker: () => broker,
  };
  const features = createFeatures(context, {
    bucket,
    openSource: kafkaSources(world),
    startCleaner: world.startCleaner,
  });
  const { backup, compaction, groups, queues, salvage } = features;
  const diagnostics = () => diagnosticsOf({ ...base, describeProcess: world.describeProcess });
  const history = new ConsumerHistory({
    ...context,
    reports: () => broker.groupReports(),
    rebalances: groups.calls.groups.rebalances,
    queues: queues.calls.queues,
  });
  const broker: ClusterBroker = createBroker({
    ...context,
    catchUp,
    laggingNodes,
    history,
    diagnostics,
    isRedirecting: base.isRedirecting,
    features,
    leadershipChecks,
    secretRotation,
    node: {
      ...readOnlyOf(base),
      segments,
      topology: () => placer.topology(),
      backend: world.disk.backend,
      startedMs: clock.nowMs(),
      rebalance: () => repair.rebalance,
      laggingNodes: () => laggingNodes.report,
      bucket: backup.report,
      compaction: compaction.report,
      damage: salvage.report,
      mirrors: features.mirror.report,
      impaired: () => health.impaired,
      hasRecentReadError: () => health.disk.hasRecentReadError,
      isStopping: () => deps.availability.isStopping,
      queues: queues.report,
    },
  });
  return { broker, diagnostics, features, history };
}
