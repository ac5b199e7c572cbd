/**
 * Changes the request queue of a block device (Linux, Documentation/ABI/stable/sysfs-block).
 *
 * @module
 */

import { basename } from "node:path";

/**
 * Sets an attribute until disposal. A loop device keeps it after it is detached, which would affect
 * its next user.
 */
export function setQueueAttribute(
  device: string,
  { name, value }: { name: string; value: string },
): Disposable {
  const path = `/sys/block/${basename(device)}/queue/${name}`;
  const previous = Deno.readTextFileSync(path);
  Deno.writeTextFileSync(path, value);
  return { [Symbol.dispose]: () => Deno.writeTextFileSync(path, previous) };
}
