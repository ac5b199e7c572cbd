/**
 * The calls between the nodes of a mirroring cluster.
 *
 * @module
 */

import { defineService, rpc } from "../../rpc/mod.ts";
import type { MirrorContext } from "./context.ts";
import type { Promotion, PromotionRequest } from "./mirror_api.ts";
import type { NodeProgress } from "./progress.ts";
import type { SourceAddress } from "./source.ts";

/** The high watermark of a copy that was a part of the source's log at some time after the request. */
export interface VerifiedEnd {
  readonly partition: string;
  readonly topicEpoch: number;
  readonly offset: number;
}

/** The open segment of a partition, as `partition segment`. */
export type SegmentKey = `${string} ${number}`;

/** What each node does for the others. */
export interface LocalMirrors {
  readonly progress: () => NodeProgress[];
  /** Omits the partitions that can't be verified soon. */
  readonly verify: (mirror: string) => Promise<VerifiedEnd[]>;
  /** Applies current metadata, and waits for the earlier appends. Returns the segments in which they are committed. */
  readonly drain: () => Promise<SegmentKey[]>;
}

/** See {@link LocalMirrors}. */
export const MIRROR_RPC = defineService("mirror", {
  /** Returns why the node can't use the source, or `null`. */
  probe: rpc<SourceAddress, string | null>({ timeoutMs: 30_000 }),
  progress: rpc<null, NodeProgress[]>({ timeoutMs: 3000 }),
  verify: rpc<string, VerifiedEnd[]>(),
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

  /** Returns the verified ends by partition. */
  async verify(mirror: string): Promise<Map<string, VerifiedEnd>> {
    const ends = await this.#join(
      this.local.verify(mirror),
      (node) => MIRROR_RPC.verify.call(this.#context.peers, node, mirror),
    );
    return new Map(ends.sort((a, b) => a.offset - b.offset).map((end) => [end.partition, end]));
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
