/**
 * Whom a node names to clients while it is cut off from most others, and can't know who leads.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import type { Random } from "../../world/mod.ts";
import type { MetadataState } from "../metadata/mod.ts";

/** What it needs to know. */
export interface IsolationDetectorParts {
  readonly raft: Pick<RaftNode, "status">;
  readonly metadata: { readonly state: Pick<MetadataState, "nodes"> };
  readonly random: Random;
  /** Whether this node hears it. */
  readonly isLive: (node: number) => boolean;
}

/** One per node. */
export class IsolationDetector {
  readonly #parts: IsolationDetectorParts;

  constructor(parts: IsolationDetectorParts) {
    this.#parts = parts;
  }

  /** Whether the nodes that this one doesn't hear may be a majority. If it hears half of them, no other node is better. */
  get isNetworkIsolated(): boolean {
    const { isLive, raft } = this.#parts;
    const { voters } = raft.status.config;
    const heard = voters.filter(isLive).length;
    return heard === 0 || 2 * heard < voters.length;
  }

  /**
   * The node tells clients that any node leads a topic, and perhaps another one the next time. A client that finds nobody there
   * asks again, and any node that lives takes its requests. Some clients, such as KafkaJS, never get away from a node that
   * doesn't answer them.
   *
   * It may name itself, too: if the others are dead, clients can read what it has. `null`: it isn't cut off.
   */
  get assumedLeader(): number | null {
    return this.#anyNode(() => true);
  }

  /**
   * The same for groups and for changes of topics. ⛔ These need a majority, and only nodes that this one doesn't hear can have
   * one. It refuses such a request itself, and some programs end then.
   */
  get assumedCoordinator(): number | null {
    return this.#anyNode((id) => !this.#parts.isLive(id));
  }

  #anyNode(isWanted: (id: number) => boolean): number | null {
    if (!this.isNetworkIsolated) return null;
    const { metadata, random } = this.#parts;
    const ids = [...metadata.state.nodes.keys()].filter(isWanted);
    return ids[random.nextU32() % ids.length] ?? null;
  }
}
