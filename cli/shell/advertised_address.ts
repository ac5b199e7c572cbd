/**
 * Checks whether Kafka clients could bootstrap from the address that `walrus cli check` has
 * connected to, and then reach the addresses that the nodes advertise. A node can't check that,
 * because it doesn't see published or forwarded ports.
 *
 * @module
 */

import type { ClusterProblem } from "../../server/protocols/http/api.ts";
import { type Address, formatAddress, isLoopback, parseAddress } from "../../world/mod.ts";
import { address, OWNER_SOCKET_ADDRESS } from "../common/mod.ts";

const CONNECT_TIMEOUT_MS = 2000;
/** The port of the second listener in the Compose files and in the chart. */
const SECOND_PORT = 9094;

interface AddressView {
  nodes: readonly { address: string; machine: string | null }[];
  /** The host of this process, as a node would report it. */
  machine?: string;
  isReachable?: (target: Address) => Promise<boolean>;
}

/**
 * Returns a note if the nodes advertise addresses that seem unreachable from here, although the CLI
 * has connected through `reached`. Kafka clients would then fail after bootstrapping. It is only a
 * note, because `reached` may be meant only for HTTP.
 */
export async function advertisedAddressNote(
  reached: string | null,
  {
    nodes,
    machine = Deno.env.get("WALRUS_MACHINE") || Deno.hostname(),
    isReachable = acceptsConnections,
  }: AddressView,
): Promise<ClusterProblem | null> {
  if (!reached || reached.includes("://") || nodes.length === 0) return null;
  if (reached === formatAddress(OWNER_SOCKET_ADDRESS)) return null;
  const used = address(reached);
  const advertised = nodes.flatMap((node) => parseAddress(node.address) ?? []);
  if (advertised.some((each) => isSame(each, used))) return null;
  const isLocalOnly = advertised.every(({ host }) => isLoopback(host));
  // Beside a node, as with `docker exec`, the CLI doesn't have the view of its clients.
  const isBesideNode = nodes.some((node) => node.machine === machine);
  if (isBesideNode && (!isLocalOnly || isLoopback(used.host))) return null;
  // A load balancer is a valid bootstrap address. On loopback, another cluster may respond.
  if (!isLocalOnly && (await Promise.all(advertised.map(isReachable))).includes(true)) return null;
  return {
    severity: "note",
    text: `Kafka clients that connect to ${reached} are sent to ${nodes[0]!.address}`,
    advice: nodes.length > 1
      ? "If they can't reach the nodes there, give each node an address of its own with " +
        "--client-listener <port>=<host>:<port>"
      : "If they can't reach this node there, start it with " +
        `--client-advertise-host ${used.host} --client-advertise-port ${used.port}. ` +
        `To keep both addresses, use --client-listener ${SECOND_PORT}=${reached}, ` +
        `and forward ${reached} to port ${SECOND_PORT}`,
  };
}

function isSame(a: Address, b: Address): boolean {
  return a.port === b.port && (a.host === b.host || (isLoopback(a.host) && isLoopback(b.host)));
}

async function acceptsConnections({ host, port }: Address): Promise<boolean> {
  try {
    const signal = AbortSignal.timeout(CONNECT_TIMEOUT_MS);
    (await Deno.connect({ hostname: host, port, signal })).close();
    return true;
  } catch {
    return false;
  }
}
