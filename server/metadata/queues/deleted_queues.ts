/**
 * Tombstones for deleted queues. They prevent a worker that is still running from re-creating its
 * queue and consuming the topic from the start. Part of the metadata state; no I/O.
 *
 * @module
 */

import { Counts } from "../../common/mod.ts";

/** Maximum number of queue tombstones in a cluster. Each uses up to about 1 KB. */
export const DELETED_QUEUES_MAX = 5000;

/** The tombstone of a queue that was deleted and has not been re-created. */
export interface DeletedQueue {
  readonly topic: string;
  readonly name: string;
  /** The user who created the queue. */
  readonly owner: string;
  /**
   * Whether it was deleted as an empty share group through Kafka's API. As in Kafka, a new member
   * re-creates it.
   */
  readonly mayRejoin: boolean;
}

/** The bounded set of queue tombstones. Owned by `QueueTable`. */
export class DeletedQueues {
  /** In deletion order. */
  readonly #all: Map<string, DeletedQueue> = new Map();
  readonly #countByOwner = new Counts<string>();

  /** Returns the tombstones, oldest first. Adding them in this order reproduces the state. */
  values(): DeletedQueue[] {
    return [...this.#all.values()];
  }

  find(topic: string, name: string): DeletedQueue | undefined {
    return this.#all.get(keyOf(topic, name));
  }

  /**
   * Adds a tombstone. At the limit, it evicts the oldest tombstone of the user who owns the most,
   * so that one user can't evict the tombstones of the others.
   */
  add(queue: DeletedQueue): void {
    this.remove(queue.topic, queue.name);
    this.#all.set(keyOf(queue.topic, queue.name), queue);
    this.#countByOwner.add(queue.owner, 1);
    if (this.#all.size <= DELETED_QUEUES_MAX) return;
    const most = this.#countByOwner.max;
    const oldest = this.#all.values().find(({ owner }) => this.#countByOwner.of(owner) === most)!;
    this.remove(oldest.topic, oldest.name);
  }

  remove(topic: string, name: string): void {
    const queue = this.find(topic, name);
    if (queue === undefined) return;
    this.#all.delete(keyOf(topic, name));
    this.#countByOwner.add(queue.owner, -1);
  }

  /**
   * Drops the tombstones of a deleted topic. A re-created topic has no old messages to redeliver.
   */
  removeAllOf(topic: string): void {
    for (const queue of this.#all.values()) {
      if (queue.topic === topic) this.remove(topic, queue.name);
    }
  }
}

/** The key is unambiguous because topic names contain no spaces. */
function keyOf(topic: string, name: string): string {
  return `${topic} ${name}`;
}
