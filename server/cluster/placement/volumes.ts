/**
 * The size and free space of each node's volume. Each node sends its own values to all peers at
 * each periodic check.
 *
 * The values are not stored in metadata, because they change constantly and a full disk could not
 * write them. Nodes may therefore disagree for one interval. That can cause a suboptimal placement,
 * but does not affect safety.
 *
 * @module
 */

import type { Logger } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import { defineService, type Endpoints, oneWay, type Peers, serve } from "../../rpc/mod.ts";
import { FREE_RATIO_MIN, type Volume } from "./topology.ts";

const VOLUME_RPC = defineService("volumes", { report: oneWay<Volume>() });

/** Dependencies of {@link Volumes}. */
export interface VolumesDeps {
  nodeId: number;
  peers: Pick<Peers, "nodeIds" | "send">;
  /** Measures this node's volume. Returns `null` if the operating system does not report it. */
  measure: () => Promise<Volume | null>;
  jobs: BackgroundJobs;
  logger: Logger;
}

/**
 * Owns the latest volume report of each node. `Housekeeping` triggers the reports, and `Placer`
 * reads them.
 */
export class Volumes {
  readonly endpoints: Endpoints = serve(VOLUME_RPC, {
    report: (volume, { nodeId }) => this.#record(nodeId, volume),
  });
  readonly #deps: VolumesDeps;
  readonly #job: BackgroundJob;
  readonly #byNode: Map<number, Volume> = new Map();
  #isLow = false;

  constructor(deps: VolumesDeps) {
    this.#deps = deps;
    this.#job = deps.jobs.register({
      name: "volume-report",
      impact: "replica placement has no current value for the node's free space",
      advice: "Check the node's disk",
      severity: "note",
    });
  }

  /** The node's latest report; `undefined` if there is none. */
  of(node: number): Volume | undefined {
    return this.#byNode.get(node);
  }

  /**
   * Measures this node's volume and sends it to the peers, unless a measurement is already in
   * progress.
   */
  maybeReport(): void {
    if (!this.#job.isRunning) this.#job.run(() => this.#report());
  }

  async #report(): Promise<void> {
    const { logger, measure, nodeId, peers } = this.#deps;
    const volume = await measure();
    const others = peers.nodeIds();
    for (const id of this.#byNode.keys()) if (!others.includes(id)) this.#byNode.delete(id);
    if (volume === null || !Number.isSafeInteger(volume.sizeBytes)) return;
    this.#record(nodeId, volume);
    for (const id of others) VOLUME_RPC.report.send(peers, id, volume);
    const isLow = volume.freeBytes < FREE_RATIO_MIN * volume.sizeBytes;
    if (isLow && !this.#isLow && others.length > 0) {
      logger.log("info", "less than 10% of the volume is free; placement prefers other nodes", {
        ...volume,
      });
    }
    this.#isLow = isLow;
  }

  /** Ignores a size of 0, which some network file systems report. */
  #record(node: number, volume: Volume): void {
    if (volume.sizeBytes > 0) this.#byNode.set(node, volume);
  }
}
