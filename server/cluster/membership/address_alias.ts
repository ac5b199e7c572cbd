/**
 * Decides whether an address in `--join` is another name for a node's advertised address.
 *
 * @module
 */

import type { Address } from "../../../world/mod.ts";

/** Returns all IP addresses of a host name. An IP address resolves to itself. */
export type ResolveHost = (host: string) => Promise<readonly string[]>;

const LOCALHOST = ["127.0.0.1", "::1"];

/**
 * Returns whether `dialed` leads only to the node at `advertised`. The ports must be equal. In one
 * IP family, all IP addresses of `dialed` must belong to that node. One family is enough, because
 * `localhost` also resolves to `::1`, while the node may advertise `127.0.0.1`.
 *
 * For example, a node advertises `10.0.0.2:6000`. `db2:6000` is an alias if `db2` resolves to
 * `10.0.0.2`. It is not an alias if `db2` also resolves to `10.0.0.3`, or can't be resolved.
 *
 * @param options `ownHost` is the advertised host of the local node. If both nodes advertise the
 * same host, `localhost` is also a name of the other node.
 */
export async function isAlias(
  dialed: Address,
  { advertised, ownHost, resolve }: { advertised: Address; ownHost: string; resolve: ResolveHost },
): Promise<boolean> {
  if (dialed.port !== advertised.port) return false;
  const ipsOf = (host: string) => resolve(host).catch((): string[] => []);
  const [dialedIps, nodeIps] = await Promise.all([ipsOf(dialed.host), ipsOf(advertised.host)]);
  const known = advertised.host === ownHost ? [...nodeIps, ...LOCALHOST] : nodeIps;
  const families = Map.groupBy(dialedIps, (ip) => ip.includes(":"));
  return families.values().some((ips) => ips.every((ip) => known.includes(ip)));
}
