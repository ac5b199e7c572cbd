/**
 * Detects nodes that belong to another cluster than this node does. It looks at the addresses in
 * `--join`, at the addresses of members, and at the nodes that connect to this one. Clients usually
 * list the same hosts, so some would write to one cluster and some to the other. That happens if
 * old nodes return after a restore, or if the first node starts without its volume.
 *
 * An address in `--join` may be a load balancer with nodes of both clusters behind it. A response
 * from this cluster then says nothing about the other nodes. For example, a balancer alternates
 * between two nodes that both call it once per interval. Each may reach itself every time. A
 * *probe* therefore calls the address until a node responds for the second time. A random balancer
 * can still hide the other cluster from one probe, so a report outlasts several probes that find
 * nothing.
 *
 * @module
 */

import { type Address, type Clock, formatAddress } from "../../../world/mod.ts";
import { type BackgroundJob, type BackgroundJobs, RejectedError } from "../../common/mod.ts";
import { HandshakeRejectedError, type Peers, RejectionCode } from "../../rpc/mod.ts";
import { DISCOVERY_RPC } from "./peer_discovery.ts";
import { NOT_JOINED_TEXT, PASSWORD_ADVICE } from "./peer_acceptance.ts";

/**
 * How often to probe an address, in milliseconds. `known` applies while the address leads only to
 * this cluster, and `unknown` otherwise.
 */
const PROBE_MS = { unknown: 5000, known: 15_000 } as const;
/** Maximum number of calls in one probe. */
const PROBE_CALLS_MAX = 8;
const CALL_TIMEOUT_MS = 1000;
/** Time for which another cluster is reported at an address that has also led to this cluster. */
const SHARED_SIGHTING_MS = 30_000;
/** Time for which a rejected handshake is reported. Peers and probes retry sooner. */
const SIGHTING_MS = 12_000;

/** The latest handshake with a node of another cluster. */
export interface Sighting {
  readonly address: Address;
  readonly reason: string;
  readonly atMs: number;
}

/** What this node has learned about one address in `--join`. */
interface Listed {
  readonly address: Address;
  dueMs: number;
  /** Whether the address has ever led to a node of this cluster. */
  hasLedHere: boolean;
  /** `null` unless the address is being reported. */
  sighting: Sighting | null;
}

const JOB = {
  name: "join-addresses",
  impact: "this node has met another cluster, so clients may write to either",
  advice: "Stop the nodes of the unwanted cluster, and keep their data: " +
    "see docs/operating/runbooks/recovery.md#if-there-are-two-clusters. " +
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
  deps: OtherClustersDeps,
  addresses: readonly Address[],
): BackgroundJob {
  const { clock, jobs, lastSighting, peers } = deps;
  const all = addresses.map((address): Listed => (
    { address, dueMs: -Infinity, hasLedHere: false, sighting: null }
  ));
  const job = jobs.register(JOB);
  job.every(PROBE_MS.unknown, async () => {
    const members = new Set(
      peers.nodeIds().flatMap((id) => peers.addressOf(id) ?? []).map(formatAddress),
    );
    const due = all.filter(({ address, dueMs }) =>
      !members.has(formatAddress(address)) && clock.nowMs() >= dueMs
    );
    await Promise.all(due.map((listed) => probe(deps, listed)));
    const found = due.flatMap(({ address, sighting }) =>
      sighting === null ? [] : `${formatAddress(address)} in --join (${sighting.reason})`
    );
    const sighting = lastSighting();
    if (found.length === 0 && sighting !== null && clock.nowMs() - sighting.atMs < SIGHTING_MS) {
      found.push(`${formatAddress(sighting.address)} (${sighting.reason})`);
    }
    if (found.length > 0) throw new RejectedError(`another cluster is at ${found.join(", ")}`);
  });
  return job;
}

/** Looks for another cluster at one address, and updates `listed`. */
async function probe({ clock, peers }: OtherClustersDeps, listed: Listed): Promise<void> {
  const { address } = listed;
  const responders = new Set<string>();
  for (let call = 0; call < PROBE_CALLS_MAX; call++) {
    const response = await ask(peers, address);
    if (response === null) break;
    if (response.isOtherCluster) {
      listed.sighting = { address, reason: response.text, atMs: clock.nowMs() };
      return;
    }
    listed.hasLedHere = true;
    // During a report, use all calls. The other cluster reports this one only while calls reach it.
    if (responders.has(response.text) && listed.sighting === null) break;
    responders.add(response.text);
  }
  const ageMs = clock.nowMs() - (listed.sighting?.atMs ?? -Infinity);
  if (listed.hasLedHere && ageMs < SHARED_SIGHTING_MS) return;
  listed.sighting = null;
  if (responders.size > 0) listed.dueMs = clock.nowMs() + PROBE_MS.known;
}

/**
 * Calls `address` once. Returns `null` unless a node with a cluster responds. `text` is the reason
 * of the node's rejection, or else its id.
 */
async function ask(
  peers: OtherClustersDeps["peers"],
  address: Address,
): Promise<{ isOtherCluster: boolean; text: string } | null> {
  let text = "";
  try {
    await DISCOVERY_RPC.knownAddresses.callAddress(peers, address, undefined, {
      timeoutMs: CALL_TIMEOUT_MS,
      onPeer: ({ nodeId }) => text = `node ${nodeId}`,
    });
    return { isOtherCluster: false, text };
  } catch (error) {
    const rejection = error instanceof HandshakeRejectedError ? error.peerRejection : null;
    if (rejection === null) return null;
    const { code, reason } = rejection;
    if (code === RejectionCode.noCluster || reason.includes(NOT_JOINED_TEXT)) return null;
    const isOtherCluster = code === RejectionCode.otherCluster || reason.includes(PASSWORD_ADVICE);
    return { isOtherCluster, text: reason };
  }
}
