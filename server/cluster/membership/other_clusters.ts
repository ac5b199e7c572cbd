/**
 * Detects nodes that belong to another cluster than this node does. It looks at the addresses in
 * `--join`, at the addresses of members, and at the nodes that connect to this one. Clients usually
 * list the same hosts, so some would write to one cluster and some to the other. That happens if
 * old nodes return after a restore, or if the first node starts without its volume.
 *
 * @module
 */

import { type Address, type Clock, formatAddress } from "../../../world/mod.ts";
import { type BackgroundJob, type BackgroundJobs, RejectedError } from "../../common/mod.ts";
import { HandshakeRejectedError, type Peers, RejectionCode } from "../../rpc/mod.ts";
import { DISCOVERY_RPC } from "./peer_discovery.ts";
import { PASSWORD_ADVICE } from "./peer_acceptance.ts";

/**
 * How often to ask an address which cluster it belongs to, in milliseconds. `known` applies once
 * the address has turned out to lead to a member of this cluster, and `unknown` otherwise.
 */
const PROBE_MS = { unknown: 5000, known: 60_000 } as const;
/** Time for which a rejected handshake is reported. Peers and probes retry sooner. */
const SIGHTING_MS = 12_000;

/** The latest handshake with a node of another cluster. */
export interface Sighting {
  readonly address: Address;
  readonly reason: string;
  readonly atMs: number;
}

const JOB = {
  name: "join-addresses",
  impact: "this node has met another cluster, so clients may write to either",
  advice:
    "Stop the nodes of the unwanted cluster, and keep their data: see docs/operating/runbooks/quorum-lost.md. " +
    "If both clusters are intended, correct --join, and remove members that no longer exist",
  severity: "error",
  graceMs: 0,
} as const;

/** Dependencies of {@link watchForOtherClusters}. */
export interface OtherClustersDeps {
  readonly clock: Pick<Clock, "nowMs">;
  readonly jobs: Pick<BackgroundJobs, "register">;
  readonly peers: Pick<Peers, "addressOf" | "callAddress" | "nodeIds">;
  readonly lastSighting: () => Sighting | null;
}

/** Starts the job. It probes no member, because the connection to a member reports a sighting. */
export function watchForOtherClusters(
  { clock, jobs, lastSighting, peers }: OtherClustersDeps,
  addresses: readonly Address[],
): BackgroundJob {
  const dueMs = new Map<Address, number>();
  const probe = async (address: Address): Promise<string[]> => {
    try {
      await DISCOVERY_RPC.knownAddresses.callAddress(peers, address, undefined);
    } catch (error) {
      const rejection = error instanceof HandshakeRejectedError ? error.peerRejection : null;
      if (rejection === null || rejection.code === RejectionCode.noCluster) return [];
      if (
        rejection.code === RejectionCode.otherCluster || rejection.reason.includes(PASSWORD_ADVICE)
      ) {
        return [`${formatAddress(address)} (${rejection.reason})`];
      }
    }
    dueMs.set(address, clock.nowMs() + PROBE_MS.known);
    return [];
  };
  const job = jobs.register(JOB);
  job.every(PROBE_MS.unknown, async () => {
    const members = new Set(
      peers.nodeIds().flatMap((id) => peers.addressOf(id) ?? []).map(formatAddress),
    );
    const due = addresses.filter((each) =>
      !members.has(formatAddress(each)) && clock.nowMs() >= (dueMs.get(each) ?? -Infinity)
    );
    const found = (await Promise.all(due.map(probe))).flat();
    const sighting = lastSighting();
    if (found.length === 0 && sighting !== null && clock.nowMs() - sighting.atMs < SIGHTING_MS) {
      found.push(`${formatAddress(sighting.address)} (${sighting.reason})`);
    }
    if (found.length > 0) throw new RejectedError(`another cluster is at ${found.join(", ")}`);
  });
  return job;
}
