/**
 * Finds free ports.
 *
 * @module
 */

import { FailureError } from "../../cli/common/mod.ts";

/**
 * This range is below the ephemeral port range. Otherwise an outgoing connection could occupy a
 * node's port while the node is down.
 */
const PORT_MIN = 10_000;
const PORT_MAX = 32_000;

/**
 * Returns `count` distinct free loopback ports. If another process binds one before its node
 * starts, the node reports the error.
 */
export function findFreePorts(count: number): number[] {
  const ports = new Set<number>();
  while (ports.size < count) {
    const port = PORT_MIN + Math.floor(Math.random() * (PORT_MAX - PORT_MIN));
    if (isFree(port)) ports.add(port);
  }
  return [...ports];
}

/**
 * Ensures that no other program on these ports is mistaken for a node.
 * @throws {FailureError} if a port is in use.
 */
export function mustBeFree(ports: readonly number[]): void {
  const used = ports.filter((port) => !isFree(port));
  if (used.length === 0) return;
  const usedPorts = used.join(" and ");
  throw new FailureError(
    `Another program uses port ${usedPorts}. Stop it first: a node may already be running.`,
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
