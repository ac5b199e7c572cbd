/**
 * Counts the repair steps that each node works for. The limits are per node, so repair is faster in a larger cluster.
 * Pure.
 *
 * @module
 */

import { BUCKET, SLOTS_PER_NODE } from "../../replication/mod.ts";
import type { RepairStep } from "./repair_step.ts";

/** The running steps of the Raft leader, by node. A drop reads the replicas that stay, so it counts as giving. */
export class NodeSlots {
  readonly #taking: Map<number, number> = new Map();
  readonly #giving: Map<number, number> = new Map();

  /** Number of steps that write to the node. */
  taking(node: number): number {
    return this.#taking.get(node) ?? 0;
  }

  /** Number of steps that read from the node. The bucket has no limit. */
  giving(node: number): number {
    return node === BUCKET ? 0 : this.#giving.get(node) ?? 0;
  }

  /** Whether the step may begin. A throttled step needs idle nodes, so it leaves a slot for repair on each. */
  admits(step: RepairStep): boolean {
    if (step.kind === "drop") return step.keepers.every((id) => this.giving(id) < SLOTS_PER_NODE);
    const slots = step.kind === "move" || step.isThrottled ? 1 : SLOTS_PER_NODE;
    return this.taking(step.node) < slots && this.giving(step.from) < slots;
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
    if (step.kind !== "drop") add(this.#taking, step.node);
    for (const node of step.kind === "drop" ? step.keepers : [step.from]) add(this.#giving, node);
  }
}
