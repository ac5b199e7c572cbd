/**
 * Converts a cluster whose metadata version this build reads but doesn't write (rule UP5 in
 * docs/internals/metadata.md). Each node does this at its start, when only Raft runs:
 *
 * 1. It registers, which records that it supports the new version.
 * 2. It waits until every other member has registered too, or has been declared lost.
 * 3. It proposes `raiseFormat`, which converts the state on all nodes.
 *
 * Each step is one idempotent Raft command, so the start after a crash just repeats them. ⛔ No
 * other component may run before the last step: it would write the new formats, and commands would
 * still have their old effects.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import {
  type Address,
  type Clock,
  type Logger,
  sleep,
  suggestCommand,
  untilAborted,
} from "../../world/mod.ts";
import { type Broker, unavailableBroker } from "../broker/mod.ts";
import { startNodeRemoval } from "../broker/node_removal.ts";
import { findPeers, serveDiscovery } from "../cluster/mod.ts";
import { LOST_QUORUM_ADVICE } from "../common/mod.ts";
import {
  Metadata,
  METADATA_FORMAT_MIN,
  type MetadataMachine,
  type NodeInfo,
  nodesWithout,
  serveMetadata,
  type TopicIds,
} from "../metadata/mod.ts";
import { nodesReport } from "../reports/nodes_report.ts";
import type { Peers, RpcDispatcher } from "../rpc/mod.ts";

/** Backoff between attempts, in milliseconds. */
const RETRY_MS = 100;
/** Timeout for one proposal, in milliseconds. */
const PROPOSAL_TIMEOUT_MS = 2000;
/** Interval between log lines that report why the node is waiting, in milliseconds. */
const LOG_INTERVAL_MS = 5000;

/** Dependencies of {@link convertCluster}. */
export interface ConversionDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly machine: MetadataMachine;
  readonly raft: RaftNode;
  readonly peers: Peers;
  readonly topicIds: TopicIds;
  readonly dispatcher: RpcDispatcher;
  readonly self: NodeInfo;
  /** The addresses in `--join`. */
  readonly members: readonly Address[];
  /** Cancels the conversion, which then throws the abort reason. */
  readonly signal: AbortSignal;
  /** Receives the broker for client requests, which reports why the node is waiting. */
  readonly onBroker: (broker: Broker) => void;
}

/** Resolves when the cluster has a metadata version that this build runs. There is no timeout. */
export async function convertCluster(deps: ConversionDeps): Promise<void> {
  const { clock, dispatcher, logger, peers, raft, self, signal } = deps;
  const metadata = new Metadata(deps);
  const endpoints = [serveMetadata({ metadata, raft }), serveDiscovery(peers)];
  dispatcher.add(endpoints, { isComplete: false });
  let nextLogMs = clock.nowMs() + LOG_INTERVAL_MS;
  try {
    while (!isRegistered(metadata, self) || metadata.state.format < METADATA_FORMAT_MIN) {
      const reason = waitReasonOf(metadata, self);
      deps.onBroker(brokerOf(deps, { metadata, reason }));
      if (clock.nowMs() >= nextLogMs) {
        logger.log("warn", reason);
        nextLogMs = clock.nowMs() + LOG_INTERVAL_MS;
      }
      await untilAborted([signal], runNextStep(deps, metadata));
      await sleep(clock, RETRY_MS, signal);
    }
  } finally {
    metadata.stop();
    dispatcher.remove(endpoints);
  }
  logger.log("info", "converted the cluster", { metadataVersion: metadata.state.format });
}

/** If true, local metadata includes everything that was committed before this start. */
function isRegistered({ state }: Metadata, self: NodeInfo): boolean {
  return state.nodes.get(self.id)?.nodeEpoch === self.nodeEpoch;
}

async function runNextStep(deps: ConversionDeps, metadata: Metadata): Promise<void> {
  const { logger, members, peers, raft, self } = deps;
  if (raft.status.leader === null) return await findPeers(peers, members);
  const options = { timeoutMs: PROPOSAL_TIMEOUT_MS };
  try {
    if (!isRegistered(metadata, self)) {
      await metadata.propose({ kind: "registerNode", ...self }, options);
    } else if (nodesWithout(metadata.state, METADATA_FORMAT_MIN).length === 0) {
      await metadata.propose({ kind: "raiseFormat", format: METADATA_FORMAT_MIN }, options);
    }
  } catch (error) {
    logger.log("info", "a step of the conversion failed; retrying", {
      reason: (error as Error).message,
    });
  }
}

function waitReasonOf(metadata: Metadata, self: NodeInfo): string {
  const waits = "the conversion of an earlier release's data is waiting for";
  const start = "with this release (walrus serve)";
  const missing = nodesWithout(metadata.state, METADATA_FORMAT_MIN);
  if (!isRegistered(metadata, self) || missing.length === 0) {
    return `${waits} a majority of the nodes: stop all nodes of the earlier release, ` +
      `and start them ${start}. ${LOST_QUORUM_ADVICE}`;
  }
  const names = missing.map(({ id }) => `node ${id}`).join(", ");
  const { id } = missing[0]!;
  const remove = suggestCommand("walrus cli nodes remove", [id, { "--accept-loss": true }]);
  return `${waits} ${names}: start node ${id} ${start}. ` +
    `If it is permanently lost, run: ${remove}`;
}

/** Returns a broker that rejects all calls, except those that declare a node lost. */
function brokerOf(
  { peers, raft, self }: ConversionDeps,
  { metadata, reason }: { metadata: Metadata; reason: string },
): Broker {
  const broker = unavailableBroker(reason);
  // ⛔ Stale metadata may lack the users, so that any client would be authorized.
  if (!isRegistered(metadata, self)) return broker;
  const isLive = (id: number) => id === self.id || peers.isConnected(id);
  const refuse = broker.removeNode;
  const calls: Pick<Broker, "allStatuses" | "nodes" | "removeNode"> = {
    allStatuses: () => Promise.resolve([]),
    nodes: (listener = 0) =>
      Promise.resolve(nodesReport(metadata.state, raft.status, { isLive, listener })),
    removeNode: (id, { acceptLoss }) =>
      acceptLoss
        ? startNodeRemoval({ isLive, metadata, raft }, { acceptLoss, id })
        : refuse(id, { acceptLoss }),
  };
  return Object.assign(broker, calls);
}
