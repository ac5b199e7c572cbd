/**
 * The calls between the nodes of a mirroring cluster.
 *
 * @module
 */

import { defineService, rpc } from "../../rpc/mod.ts";
import type { MirrorContext } from "./context.ts";
import type { CopyReport } from "./copier.ts";
import type { Promotion, PromotionRequest } from "./mirror_api.ts";
import type { NodeProgress } from "./progress.ts";
import type { SourceAddress } from "./source.ts";

/** A {@link CopyReport} with a lower bound of its time on the caller's clock. */
export interface CopyState extends CopyReport {
  readonly verifiedMs: number;
}

/** Asks for the copies of a mirror. */
export interface CopiesRequest {
  readonly mirror: string;
  /** The partitions whose last batches are to be compared with the source's. */
  readonly compared: readonly string[];
}

/** The open segment of a partition, as `partition segment`. */
export type SegmentKey = `${string} ${number}`;

/** What each node does for the others. */
export interface LocalMirrors {
  readonly progress: () => NodeProgress[];
  /** Waits briefly for the next fetches. */
  readonly copies: (request: CopiesRequest) => Promise<CopyReport[]>;
  /**
   * Applies current metadata, and waits for the earlier appends. Returns the segments in which they
   * are committed.
   */
  readonly drain: () => Promise<SegmentKey[]>;
}

/** See {@link LocalMirrors}. */
export const MIRROR_RPC = defineService("mirror", {
  /** Returns why the node can't use the source, or `null`. */
  probe: rpc<SourceAddress, string | null>({ timeoutMs: 30_000 }),
  progress: rpc<null, NodeProgress[]>({ timeoutMs: 3000 }),
  copies: rpc<CopiesRequest, CopyReport[]>(),
  drain: rpc<null, SegmentKey[]>(),
  /** Only the Raft leader serves it. */
  promote: rpc<PromotionRequest, Promotion>({ timeoutMs: 60_000 }),
});

/** Asks all live nodes, and joins the results of those that respond. */
export class MirrorNodes {
  readonly #context: MirrorContext;

  constructor(context: MirrorContext, readonly local: LocalMirrors) {
    this.#context = context;
  }

  get peers(): number[] {
    const { isLive, metadata, nodeId } = this.#context;
    return [...metadata.state.nodes.keys()].filter((node) => node !== nodeId && isLive(node));
  }

  progress(): Promise<NodeProgress[]> {
    return this.#join(
      this.local.progress(),
      (node) => MIRROR_RPC.progress.call(this.#context.peers, node, null),
    );
  }

  /** Returns the copies by partition. */
  async copies(request: CopiesRequest): Promise<Map<string, CopyState>> {
    const startMs = this.#context.clock.nowMs();
    const reports = await this.#join(
      this.local.copies(request),
      (node) => MIRROR_RPC.copies.call(this.#context.peers, node, request),
    );
    return new Map(
      reports.sort((a, b) => a.offset - b.offset).map((report) => [
        report.partition,
        { ...report, verifiedMs: startMs + (report.verifiedAfterMs ?? -Infinity) },
      ]),
    );
  }

  drain(): Promise<SegmentKey[]> {
    return this.#join(
      this.local.drain(),
      (node) => MIRROR_RPC.drain.call(this.#context.peers, node, null),
    );
  }

  async #join<Item>(
    own: Item[] | Promise<Item[]>,
    ask: (node: number) => Promise<Item[]>,
  ): Promise<Item[]> {
    const results = await Promise.allSettled([own, ...this.peers.map(ask)]);
    return results.flatMap((result) => result.status === "fulfilled" ? result.value : []);
  }
}
