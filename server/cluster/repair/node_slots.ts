/**
 * Limits the number of concurrent repair steps per node. Repair throughput therefore grows with the
 * cluster. Pure.
 *
 * @module
 */

import { BUCKET, SLOTS_PER_NODE } from "../../replication/mod.ts";
import type { RepairStep } from "./repair_step.ts";

/**
 * Counts the running repair steps that read from or write to each node. Dropping a replica first
 * verifies the remaining ones, so it counts as a read on their nodes.
 */
export class NodeSlots {
  readonly #inbound: Map<number, number> = new Map();
  readonly #outbound: Map<number, number> = new Map();

  /** Number of steps that write to the node. */
  inbound(node: number): number {
    return this.#inbound.get(node) ?? 0;
  }

  /** Number of steps that read from the node. The bucket has no limit. */
  outbound(node: number): number {
    return node === BUCKET ? 0 : this.#outbound.get(node) ?? 0;
  }

  /**
   * Whether the step's nodes have capacity for it. A node serves up to `SLOTS_PER_NODE` steps in
   * each direction. A move or a throttled copy starts only if no other step writes to its target or
   * reads from its source. That leaves a slot on both for urgent repairs.
   */
  admits(step: RepairStep): boolean {
    if (step.kind === "drop") return step.survivors.every((n) => this.outbound(n) < SLOTS_PER_NODE);
    const slots = step.kind === "move" || step.isThrottled ? 1 : SLOTS_PER_NODE;
    return this.inbound(step.node) < slots && this.outbound(step.from) < slots;
  }

  occupy(step: RepairStep): void {
    this.#add(step, 1);
  }

  release(step: RepairStep): void {
    this.#add(step, -1);
  }

  #add(step: RepairStep, change: number): void {
    const add = (counts: Map<number, number>, node: number) => {
      const count = (counts.get(node) ?? 0) + change;
      if (count === 0) counts.delete(node);
      else counts.set(node, count);
    };
    if (step.kind !== "drop") add(this.#inbound, step.node);
    for (const id of step.kind === "drop" ? step.survivors : [step.from]) add(this.#outbound, id);
  }
}
