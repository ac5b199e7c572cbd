/**
 * Starts the removal of a node.
 *
 * @module
 */

import { RejectedError, UnavailableError } from "../common/mod.ts";
import type { NodeContext } from "../features/mod.ts";

/**
 * Starts to drain a node, which leaves the cluster when it is empty. `acceptLoss` declares the node
 * permanently lost, and is rejected while the node is reachable.
 *
 * @throws {UnavailableError} with recovery advice if no majority of voters is reachable.
 */
export async function startNodeRemoval(
  { isLive, metadata, raft }: Pick<NodeContext, "isLive" | "metadata" | "raft">,
  { acceptLoss, id }: { id: number; acceptLoss: boolean },
): Promise<void> {
  try {
    // After a process pause, all peers appear to be down. Contact a majority first.
    if (acceptLoss) await metadata.refresh();
    if (acceptLoss && isLive(id)) {
      throw new RejectedError(
        `node ${id} is still running, so its data is not lost: ` +
          `stop it permanently first, or remove it without accept-loss`,
      );
    }
    await metadata.propose({ kind: acceptLoss ? "declareNodeLost" : "drainNode", id });
  } catch (error) {
    const { voters } = raft.status.config;
    const missing = voters.filter((voter) => !isLive(voter));
    if (!(error instanceof UnavailableError) || 2 * missing.length < voters.length) throw error;
    throw new UnavailableError(
      `cannot remove node ${id} without a majority of the ${voters.length} voters; ` +
        `unreachable: ${missing.join(", ")}. Restart them. If their disks are permanently lost, ` +
        `create a new cluster from a remaining node with walrus restore --from-dir ` +
        `(see docs/operating/runbooks/recovery.md#quorum-lost)`,
    );
  }
}
