/**
 * The health reports that nodes exchange, and the RPCs that carry them.
 *
 * @module
 */

import { bool, list, oneOf, orNull, string, struct, u32 } from "../../../world/mod.ts";
import { binary, defineService, type Endpoints, RAW, rpc, serve } from "../../rpc/mod.ts";

/**
 * The sizes of padding, in bytes. The first exceeds a jumbo frame, and the second stands for a
 * batch.
 */
export const PADDING_BYTES = { packet: 16 * 1024, batch: 128 * 1024 } as const;

/** Why a node gives up leadership. */
export interface Verdict {
  /** `links`: data hardly reaches it. `network`: data is slow, or only one link fails. */
  readonly cause: "disk" | "links" | "network";
  /** The evidence, for operators. */
  readonly reason: string;
  /** Whether the harm has lasted or returned. Only then does `check` fail. */
  readonly isRepeated: boolean;
}

/** What a node has observed. */
export interface HealthReport {
  /** The peers from which any data has arrived recently. */
  readonly reached: number[];
  /** The peers to which the link is faulty. */
  readonly faulty: { peer: number; nodeEpoch: string }[];
  /** The highest recent latency of commits, in milliseconds. `null` if there were none. */
  readonly commitMs: number | null;
  readonly hasReadErrors: boolean;
  /**
   * The size of the largest echo that one of its links has carried promptly. Links are tested only
   * during a fault.
   */
  readonly promptBytes: number;
  /**
   * Whether its appends stall, and none of its links carries a batch promptly. Its peers then test
   * their links.
   */
  readonly isCongested: boolean;
  /**
   * Whether the cluster as a whole seems overloaded. It is set if this node's appends begin to
   * stall after another node has given up its partitions because of a slow network. The stall has
   * followed the partitions, so giving them up again wouldn't help.
   */
  readonly isOverloaded: boolean;
  /** Its verdict on its own work. */
  readonly verdict: Verdict | null;
}

/** The recent load of a node as a leader. */
export interface Load {
  readonly bytesPerMs: number;
  /** The average number of appends that wait for admission. */
  readonly waiting: number;
}

/** The report of a node without findings. */
export const EMPTY_REPORT: HealthReport = Object.freeze({
  reached: [],
  faulty: [],
  commitMs: null,
  hasReadErrors: false,
  promptBytes: 0,
  isCongested: false,
  isOverloaded: false,
  verdict: null,
});

/** All requests are only padding. */
export const HEALTH_RPC = defineService("health", {
  report: rpc<Uint8Array, HealthReport>({
    request: RAW,
    allowsOneShot: true,
    response: binary(struct({
      reached: list(u32),
      faulty: list(struct({ peer: u32, nodeEpoch: string })),
      commitMs: orNull(u32),
      hasReadErrors: bool,
      promptBytes: u32,
      isCongested: bool,
      isOverloaded: bool,
      verdict: orNull(
        struct({ cause: oneOf(["disk", "links", "network"]), reason: string, isRepeated: bool }),
      ),
    })),
  }),
  /** Only a saturated node calls it. */
  load: rpc<Uint8Array, Load>({ request: RAW, allowsOneShot: true }),
  /** Returns as many bytes as it receives. */
  echo: rpc<Uint8Array, Uint8Array>({ request: RAW, response: RAW, allowsOneShot: true }),
});

/** Serves the node's current report. */
export function serveHealth(report: () => HealthReport, load: () => Load): Endpoints {
  return serve(HEALTH_RPC, {
    report,
    load,
    echo: ({ length }) => new Uint8Array(length),
  });
}
