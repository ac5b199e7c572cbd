/**
 * Helps Kafka's clients when other nodes take over from one that has stopped or died. These clients send each request to the
 * partition's leader, and pause for 0.1 to 1 s after each answer that doesn't help them.
 *
 * - They ask who leads as soon as their connection breaks, a moment before that is decided. So the answer waits for it.
 * - A consumer has one `Fetch` at a time at each node, which waits for 0.5 s by default. Until it ends, the consumer can't add
 *   a partition that this node has taken over, and its question who leads waits behind it. So on all nodes these waits are
 *   short for a while.
 * - If one answer moves a partition and lacks its old leader, librdkafka often drops the move together with that node, and
 *   asks again only after a second. So the node stays in the list for a while.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import { type Metadata, openSegmentOf } from "../../metadata/mod.ts";
import type { Peers } from "../../rpc/mod.ts";
import type { WatermarkWatcher } from "./watermark_watcher.ts";

/**
 * Questions about leaders wait until so long after the connection to the old one broke, milliseconds. ⛔ Not each of them
 * for so long: a partition may stay without a leader, and the client's requests for others wait behind its question.
 */
export const SUCCESSOR_MS_MAX = 500;
/** How often they look whether the old leader is connected again, milliseconds. */
const LOOK_MS = 20;
/** A lost node stays in the list of nodes for so long, milliseconds. */
export const LISTED_MS = 3000;

/** What it is made from. */
export interface TakeoversParts {
  readonly clock: Pick<Clock, "nowMs">;
  readonly metadata: Pick<Metadata, "changeOf" | "state">;
  readonly peers: Pick<Peers, "disconnectedSinceMs">;
  readonly watermarkWatcher: Pick<WatermarkWatcher, "hurry">;
  /** Whether the node isn't heard, or has said that it stops. */
  readonly isLeaving: (node: number) => boolean;
}

/** One per node. */
export class Takeovers {
  readonly #parts: TakeoversParts;
  /** How many partitions each node led after the last change. */
  readonly #leads: Map<number, number> = new Map();

  constructor(parts: TakeoversParts) {
    this.#parts = parts;
  }

  /** Resolves when the partition has another leader, if it has just lost one. Otherwise, or if that takes long, without. */
  async awaitSuccessor(partition: string): Promise<void> {
    const { clock, metadata, peers } = this.#parts;
    for (;;) {
      const known = metadata.state.partitions.get(partition);
      if (known === undefined) return;
      const { leader, replicas } = openSegmentOf(known);
      const leftMs = peers.disconnectedSinceMs(leader) + SUCCESSOR_MS_MAX - clock.nowMs();
      // Nobody takes over from the only replica.
      if (leftMs === Infinity || leftMs < 1 || replicas.length === 1) return;
      await metadata.changeOf(partition, Math.min(leftMs, LOOK_MS));
    }
  }

  /** Whether clients are still told of a node that this one has no connection to. */
  isListed(node: number): boolean {
    const { clock, peers } = this.#parts;
    const lostMs = clock.nowMs() - peers.disconnectedSinceMs(node);
    return lostMs >= 0 && lostMs < LISTED_MS;
  }

  /** Call it after each change of metadata. */
  changed(): void {
    const { watermarkWatcher, isLeaving, metadata: { state: { leads, nodes } } } = this.#parts;
    for (const id of nodes.keys()) {
      const before = this.#leads.get(id) ?? 0;
      this.#leads.set(id, leads.of(id));
      if (leads.of(id) < before && isLeaving(id)) watermarkWatcher.hurry();
    }
  }
}
