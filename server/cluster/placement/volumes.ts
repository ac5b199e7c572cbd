/**
 * The size and free space of each node's volume. A node sends its own to all peers at each regular check.
 *
 * The numbers are not in metadata: they change all the time, and a full disk must not have to write them. So nodes may
 * disagree for one check. That costs a worse choice, never safety.
 *
 * @module
 */

import type { Logger } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import { defineService, type Endpoints, oneWay, type Peers, serve } from "../../rpc/mod.ts";
import { FREE_SHARE_MIN, type Volume } from "./topology.ts";

const VOLUME_RPC = defineService("volumes", { report: oneWay<Volume>() });

/** What {@link Volumes} needs. */
export interface VolumesParts {
  nodeId: number;
  peers: Pick<Peers, "nodeIds" | "send">;
  /** Measures this node's volume. `null`: the system doesn't tell. */
  measure: () => Promise<Volume | null>;
  jobs: BackgroundJobs;
  logger: Logger;
}

/** Owns the latest volume report of each node. `Housekeeping` makes it report, and `Placer` reads it. */
export class Volumes {
  readonly endpoints: Endpoints = serve(VOLUME_RPC, {
    report: (volume, { nodeId }) => this.#note(nodeId, volume),
  });
  readonly #parts: VolumesParts;
  readonly #job: BackgroundJob;
  readonly #byNode: Map<number, Volume> = new Map();
  #isLow = false;

  constructor(parts: VolumesParts) {
    this.#parts = parts;
    this.#job = parts.jobs.register({
      name: "volume-report",
      impact: "placement doesn't know how much free space the node has",
      advice: "Check the node's disk",
      severity: "note",
    });
  }

  /** The node's latest report; `undefined` if there is none. */
  of(node: number): Volume | undefined {
    return this.#byNode.get(node);
  }

  /** Measures this node's volume and sends it to the peers, unless the last measurement still runs. */
  maybeReport(): void {
    if (!this.#job.isRunning) this.#job.run(() => this.#report());
  }

  async #report(): Promise<void> {
    const { logger, measure, nodeId, peers } = this.#parts;
    const volume = await measure();
    const others = peers.nodeIds();
    for (const id of this.#byNode.keys()) if (!others.includes(id)) this.#byNode.delete(id);
    if (volume === null || !Number.isSafeInteger(volume.sizeBytes)) return;
    this.#note(nodeId, volume);
    for (const id of others) VOLUME_RPC.report.send(peers, id, volume);
    const isLow = volume.freeBytes < FREE_SHARE_MIN * volume.sizeBytes;
    if (isLow && !this.#isLow && others.length > 0) {
      logger.log("info", "less than a tenth of the volume is free: other nodes are preferred", {
        ...volume,
      });
    }
    this.#isLow = isLow;
  }

  /** Some network file systems report a size of 0. */
  #note(node: number, volume: Volume): void {
    if (volume.sizeBytes > 0) this.#byNode.set(node, volume);
  }
}
