/**
 * The operator of the simulated cluster, who removes nodes, replaces disks, and rejoins nodes.
 *
 * @module
 */

import { openSegmentOf, type PartitionInfo } from "../../../server/metadata/mod.ts";
import { segmentLogName } from "../../../server/replication/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { SimClock } from "../world/mod.ts";
import { administer } from "../clients/administer.ts";
import type { Machine } from "../machine.ts";
import type { Transcript } from "../transcript.ts";

const RETRY_MS = 200;
/**
 * Time that the operator waits before accepting the loss of a node that can't start, in
 * milliseconds.
 */
const ACCEPT_LOSS_AFTER_MS = 20_000;

/** Dependencies of {@link Operator}. */
export interface OperatorDeps {
  clock: SimClock;
  transcript: Transcript;
  machines: readonly Machine[];
  onFailure: (message: string) => void;
}

/** Performs the membership changes of one simulation, one at a time. */
export class Operator {
  readonly #deps: OperatorDeps;
  #isBusy = false;

  constructor(deps: OperatorDeps) {
    this.#deps = deps;
  }

  get isBusy(): boolean {
    return this.#isBusy;
  }

  /** Removes a node from the cluster, and rejoins its machine with an empty disk. */
  async replace(machine: Machine): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    await this.#remove(machine);
    machine.wipe(this.#other(machine).host);
    machine.start();
    await this.#until(() => machine.state === "up");
    this.#isBusy = false;
  }

  /** Starts a node with an empty disk and its old id. The cluster must reject it. */
  async loseDisk(machine: Machine): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    machine.wipe(this.#other(machine).host);
    machine.start();
    await this.#until(() => machine.state !== "starting" && machine.state !== "off");
    if (machine.state === "up") {
      this.#deps.onFailure(`${machine.host} was accepted with a new disk and its old id`);
    }
    this.#isBusy = false;
    await this.replace(machine);
  }

  async #remove(machine: Machine): Promise<void> {
    const { clock, transcript } = this.#deps;
    const isGone = (other: Machine) => !knowsNode(other, machine.nodeId);
    const acceptLossAtMs = clock.nowMs() + ACCEPT_LOSS_AFTER_MS;
    while (!this.#others(machine).some((other) => other.node !== null && isGone(other))) {
      try {
        const via = this.#other(machine);
        // Only needed if another node has lost power in the meantime and has a torn tail. Even
        // then, no acknowledged message is lost.
        const isDeclaredLost = machine.state === "refused" && clock.nowMs() > acceptLossAtMs &&
          this.#others(machine).some(hasNoVote);
        const removal = { acceptLoss: isDeclaredLost };
        await administer(clock, via, (broker) => broker.removeNode(machine.nodeId, removal));
        transcript.add("operator", `${machine.host} is removed at ${via.host}`);
      } catch {
        // The loop retries through a running node.
      }
      await sleep(clock, RETRY_MS);
    }
    transcript.add("operator", `${machine.host} has left`);
  }

  #others(machine: Machine): Machine[] {
    return this.#deps.machines.filter((other) => other !== machine);
  }

  #other(machine: Machine): Machine {
    const others = this.#others(machine);
    return others.find((other) => other.state === "up") ?? others[0]!;
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) await sleep(this.#deps.clock, RETRY_MS);
  }
}

/** Whether the node has an uncertain replica of an open segment. */
function hasNoVote({ isCertain, node }: Machine): boolean {
  if (node === null) return false;
  const { metadata: { partitions }, store } = node.inspect();
  const ownOf = (topic: PartitionInfo) =>
    store.get(segmentLogName(topic.name, openSegmentOf(topic).number));
  return !isCertain || [...partitions.values()].some((topic) => ownOf(topic)?.certain === false);
}

function knowsNode(machine: Machine, id: number): boolean {
  return machine.node?.inspect().metadata.nodes.has(id) ?? true;
}
