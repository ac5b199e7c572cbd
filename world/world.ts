/**
 * The injected environment. A node is constructed from a `World` and its configuration.
 *
 * @module
 */

import type { Clock } from "./clock.ts";
import type { Disk } from "./disk.ts";
import type { Network } from "./network.ts";
import type { Random } from "./random.ts";
import type { Logger } from "./logger.ts";

/** All of a node's access to the outside world. */
export interface World {
  clock: Clock;
  random: Random;
  network: Network;
  disk: Disk;
  logger: Logger;
  /**
   * A hardware-accelerated CRC-32C, if available. The fallback, storage/common/crc32c.ts, documents
   * the arguments.
   */
  crc32c?: (bytes: Uint8Array, start: number, end: number, seed: number) => number;
  /**
   * The host's boot id. If it is unchanged after a restart, only the process crashed, and not the
   * host.
   */
  bootId?: string;
}
