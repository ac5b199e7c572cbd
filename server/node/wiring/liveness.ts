/**
 * Wires failure detection and replica placement.
 *
 * @module
 */

import {
  AvailabilityAnnouncer,
  FailureDetector,
  Liveness,
  NodeHealth,
  Placer,
  RaftLeadership,
  UnavailableNodes,
  Volumes,
} from "../../cluster/mod.ts";
import type { Failover } from "../../replication/mod.ts";
import { type Base, readOnlyOf } from "./base.ts";

/** The components that {@link wireLiveness} creates. */
export interface LivenessLayer {
  readonly availability: AvailabilityAnnouncer;
  readonly detector: FailureDetector;
  readonly health: NodeHealth;
  readonly liveness: Liveness;
  readonly placer: Placer;
  readonly raftLeadership: RaftLeadership;
  readonly unavailableNodes: UnavailableNodes;
  readonly volumes: Volumes;
}

interface LivenessDeps {
  readonly later: () => { failover: Failover };
}

/** Creates the components. It doesn't start them. */
export function wireLiveness(base: Base, deps: LivenessDeps): LivenessLayer {
  const { clock, logger, metadata, nodeId, store, timeouts } = base;
  const { later } = deps;
  const readOnly = readOnlyOf(base);
  const unavailableNodes = new UnavailableNodes(clock, timeouts.unusableMs);
  const availability = new AvailabilityAnnouncer(base);
  store.onStalled = (resumed) => {
    void availability.announceStalledDisk(resumed);
  };
  const liveness = new Liveness({
    ...readOnly,
    unavailableNodes,
    own: availability,
    impaired: () => health.impaired,
  });
  const detector = new FailureDetector({
    ...readOnly,
    onNodeDown: (peer) => {
      logger.log("info", "a majority reports a peer's port as closed; starting failover", {
        peer,
      });
      later().failover.checkNow();
    },
  });
  const health: NodeHealth = new NodeHealth({
    ...readOnly,
    onImpaired: () => {
      const { leads } = metadata.state;
      if (liveness.mustYield(nodeId)) raftLeadership.yield();
      else if (health.impaired.keys().some((id) => leads.of(id) > 0)) later().failover.changed();
    },
  });
  const volumes = new Volumes(base);
  const placer = new Placer({ ...readOnly, liveness, volumes });
  const raftLeadership = new RaftLeadership({
    ...base,
    leaderNodes: () => liveness.leaderNodes(),
  });
  return {
    availability,
    detector,
    health,
    liveness,
    placer,
    raftLeadership,
    unavailableNodes,
    volumes,
  };
}
