/**
 * Resolves host names with the system's resolver, which also reads `/etc/hosts`.
 *
 * @module
 */

/** Returns all IP addresses of `host`. Rejects if the name is unknown. */
export async function resolveHost(host: string): Promise<string[]> {
  // Imported on first use, because most nodes never need it.
  const { lookup } = await import("node:dns/promises");
  return (await lookup(host, { all: true })).map(({ address }) => address);
}
