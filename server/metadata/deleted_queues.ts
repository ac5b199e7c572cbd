/**
 * Remembers deleted queues, so that a worker that still runs doesn't create its queue again and get the topic's whole
 * history. Pure, and a part of the metadata.
 *
 * @module
 */

/** Maximum number of deleted queues that a cluster remembers. Each takes up to about a kilobyte. */
export const DELETED_QUEUES_MAX = 5000;

/** A queue that was deleted, and not created again. */
export interface DeletedQueue {
  readonly topic: string;
  readonly name: string;
  /** The user who created it. */
  readonly owner: string;
  /** Kafka's tools deleted it while its share group had no members. As in Kafka, a new member creates it again. */
  readonly mayRejoin: boolean;
}

/** Owned by `QueueTable`. */
export class DeletedQueues {
  /** In the order of their deletion. */
  readonly #all: Map<string, DeletedQueue> = new Map();
  readonly #countByOwner: Map<string, number> = new Map();

  /** The oldest first. Adding them in this order restores the same state. */
  values(): DeletedQueue[] {
    return [...this.#all.values()];
  }

  find(topic: string, name: string): DeletedQueue | undefined {
    return this.#all.get(keyOf(topic, name));
  }

  /** At the limit it evicts the oldest one of the owner with the most, so one user can't evict those of the others. */
  add(queue: DeletedQueue): void {
    this.remove(queue.topic, queue.name);
    this.#all.set(keyOf(queue.topic, queue.name), queue);
    this.#count(queue.owner, 1);
    if (this.#all.size <= DELETED_QUEUES_MAX) return;
    const most = Math.max(...this.#countByOwner.values());
    const oldest = this.#all.values().find(({ owner }) => this.#countByOwner.get(owner) === most)!;
    this.remove(oldest.topic, oldest.name);
  }

  remove(topic: string, name: string): void {
    const queue = this.find(topic, name);
    if (queue === undefined) return;
    this.#all.delete(keyOf(topic, name));
    this.#count(queue.owner, -1);
  }

  /** The topic is deleted. A new topic of that name has no history that a worker could get again. */
  removeAllOf(topic: string): void {
    for (const queue of this.#all.values()) {
      if (queue.topic === topic) this.remove(topic, queue.name);
    }
  }

  #count(owner: string, change: number): void {
    const count = (this.#countByOwner.get(owner) ?? 0) + change;
    if (count === 0) this.#countByOwner.delete(owner);
    else this.#countByOwner.set(owner, count);
  }
}

/** A topic's name has no space. */
function keyOf(topic: string, name: string): string {
  return `${topic} ${name}`;
}
