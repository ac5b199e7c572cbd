/**
 * Finds free ports.
 *
 * @module
 */

import { FailureError } from "../../cli/common/mod.ts";

/**
 * Systems take the ports of outgoing connections from above this range. Such a connection could otherwise take a node's
 * port while the node is down.
 */
const PORT_MIN = 10_000;
const PORT_MAX = 32_000;

/**
 * Returns `count` different free ports of the loopback address. If another process takes one before its node starts, the
 * node reports that.
 */
export function findFreePorts(count: number): number[] {
  const ports = new Set<number>();
  while (ports.size < count) {
    const port = PORT_MIN + Math.floor(Math.random() * (PORT_MAX - PORT_MIN));
    if (isFree(port)) ports.add(port);
  }
  return [...ports];
}

/** Otherwise another program that answers there could be taken for the node. @throws {FailureError} if a port is in use. */
export function mustBeFree(ports: readonly number[]): void {
  const used = ports.filter((port) => !isFree(port));
  if (used.length === 0) return;
  throw new FailureError(
    `Another program uses port ${
      used.join(" and ")
    }. Stop it first: it may be a node that runs already.`,
  );
}

function isFree(port: number): boolean {
  try {
    Deno.listen({ hostname: "127.0.0.1", port }).close();
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.AddrInUse) return false;
    throw error;
  }
}
