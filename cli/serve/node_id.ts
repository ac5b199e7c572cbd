/**
 * Chooses the id of a node that starts without `--node-id`.
 *
 * @module
 */

import type { Identity } from "../../server/cluster/membership/identity.ts";
import { UsageError } from "../common/mod.ts";
import type { ServePlan } from "./serve_options.ts";

/**
 * Returns the node id from the flags, or else the one in the data directory, or else the default. ⛔
 * A new node that should join a cluster must be given an id. With the default id, it could
 * bootstrap a second cluster, and acknowledge messages there.
 *
 * @param stored The directory's identity, or `null` if the directory is new.
 * @throws {UsageError} if the operator must choose.
 */
export function chooseNodeId(
  { config, joinFlag }: Pick<ServePlan, "config" | "joinFlag">,
  stored: Pick<Identity, "clusterId" | "isJoining" | "nodeId"> | null,
): number {
  if (!config.isNodeIdImplicit) return config.nodeId;
  if (stored !== null && stored.clusterId !== null) return stored.nodeId;
  if (stored?.isJoining && joinFlag === "--join") return stored.nodeId;
  if (stored !== null && (stored.isJoining || stored.nodeId !== config.nodeId)) {
    const flag = `--node-id ${stored.nodeId}`;
    throw new UsageError(
      `The data directory belongs to node ${stored.nodeId}, which has no cluster yet. ` +
        `To join one, specify ${flag} --join <host:port>. To create one, specify only ${flag}.`,
    );
  }
  if (joinFlag === null) return config.nodeId;
  throw new UsageError(
    `A new node with ${joinFlag} needs an id that is unique in the cluster: ` +
      "specify --node-id <n> --join <host:port>.",
  );
}
