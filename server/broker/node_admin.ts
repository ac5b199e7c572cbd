/**
 * Node removal and the expected cluster size.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import { RejectedError, UnavailableError } from "../common/mod.ts";
import type { Metadata } from "../metadata/mod.ts";

/** Dependencies of {@link NodeAdmin}. */
export interface NodeAdminParts {
  metadata: Pick<Metadata, "propose" | "refresh">;
  raft: Pick<RaftNode, "status">;
  isLive: (node: number) => boolean;
}

/** Removes nodes, and sets the expected size of the cluster. The broker delegates to it. */
export class NodeAdmin {
  readonly #parts: NodeAdminParts;

  constructor(parts: NodeAdminParts) {
    this.#parts = parts;
  }

  /**
   * Starts to drain a node, which leaves the cluster when it is empty. `acceptLoss` declares the node permanently lost,
   * and is rejected while the node is reachable.
   */
  async remove(id: number, { acceptLoss }: { acceptLoss: boolean }): Promise<void> {
    const { isLive, metadata } = this.#parts;
    const kind = acceptLoss ? "declareNodeLost" as const : "drainNode" as const;
    try {
      // After a process pause, all peers appear to be down. Contact a majority first.
      if (acceptLoss) await metadata.refresh();
      if (acceptLoss && isLive(id)) {
        throw new RejectedError(
          `node ${id} is still running, so its data is not lost: ` +
            `stop it permanently first, or remove it without accept-loss`,
        );
      }
      await metadata.propose({ kind, id });
    } catch (error) {
      if (error instanceof UnavailableError) this.#requireMajority(id);
      throw error;
    }
  }

  /** Sets the expected cluster size. With fewer nodes, segments count as under-replicated. */
  expect(count: number): Promise<void> {
    const command = { kind: "expectNodes" as const, count };
    return this.#parts.metadata.propose(command);
  }

  /** @throws {UnavailableError} with recovery advice if no majority of voters is reachable. */
  #requireMajority(removed: number): void {
    const { isLive, raft } = this.#parts;
    const { voters } = raft.status.config;
    const missing = voters.filter((id) => !isLive(id));
    if (2 * missing.length < voters.length) return;
    throw new UnavailableError(
      `cannot remove node ${removed} without a majority of the ${voters.length} voters; unreachable: ` +
        `${
          missing.join(", ")
        }. Restart them. If their disks are permanently lost, create a new cluster from the data that walrus dump ` +
        `recovers from the other nodes (see docs/operating/runbooks/quorum-lost.md)`,
    );
  }
}
