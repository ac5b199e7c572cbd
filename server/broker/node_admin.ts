/**
 * Changes the size of the cluster: removes nodes, and sets how many nodes are expected.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import { RejectedError, UnavailableError } from "../common/mod.ts";
import type { Metadata } from "../metadata/mod.ts";

/** What the changes need. */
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

  /** See `ClusterBroker.removeNode()`. */
  async remove(id: number, { acceptLoss }: { acceptLoss: boolean }): Promise<void> {
    const { isLive, metadata } = this.#parts;
    const kind = acceptLoss ? "declareNodeLost" as const : "drainNode" as const;
    try {
      // A node that has just stood still hears nobody. That says nothing about the others.
      if (acceptLoss) await metadata.refresh();
      if (acceptLoss && isLive(id)) {
        throw new RejectedError(
          `node ${id} is still running and knows what it has stored: ` +
            `stop it for good first, or remove it without accept-loss`,
        );
      }
      await metadata.propose({ kind, id });
    } catch (error) {
      if (error instanceof UnavailableError) this.#mustReachMajority(id);
      throw error;
    }
  }

  /** See `ClusterBroker.expectNodes()`. */
  expect(count: number): Promise<void> {
    const command = { kind: "expectNodes" as const, count };
    return this.#parts.metadata.propose(command);
  }

  /**
   * If a majority of voters is out of reach, no node can be removed. @throws {UnavailableError} that says so, and what
   * to do.
   */
  #mustReachMajority(removed: number): void {
    const { isLive, raft } = this.#parts;
    const { voters } = raft.status.config;
    const missing = voters.filter((id) => !isLive(id));
    if (2 * missing.length < voters.length) return;
    throw new UnavailableError(
      `node ${removed} can't be removed without a majority of the ${voters.length} voting nodes; out of reach: ` +
        `${
          missing.join(", ")
        }. Start them again. If their disks are gone for good, begin a new cluster with what walrus dump ` +
        `finds on the others (OPERATIONS.md, "A majority is gone for good")`,
    );
  }
}
