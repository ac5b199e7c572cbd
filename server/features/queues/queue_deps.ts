/**
 * The dependencies of the leader side of queues.
 *
 * @module
 */

import type { Logger, Random } from "../../../world/mod.ts";
import type { BackgroundJob } from "../../common/mod.ts";
import type { QueueInfo } from "../../metadata/mod.ts";
import type { DeadLetterDeps } from "./dead_letters.ts";
import type { ScanLimiter } from "./gap_scanner.ts";
import type { PendingMessageMemory } from "./pending_message_memory.ts";
import type { DelayListCache } from "./delay_list_reader.ts";
import type { QueueReads } from "./queue_reads.ts";
import type { QueueSettings } from "./queue_settings.ts";

/** Dependencies that all queues on a node share. */
export interface QueueDeps extends DeadLetterDeps {
  readonly random: Random;
  readonly logger: Logger;
  /**
   * Returns the earlier and the later of local time and cluster time, in milliseconds since the
   * Unix epoch.
   */
  readonly dates: () => { readonly earliestMs: number; readonly latestMs: number };
  readonly deadLetterJob: BackgroundJob;
  readonly delayJob: BackgroundJob;
  readonly stateJob: BackgroundJob;
  readonly scanJob: BackgroundJob;
  readonly scans: ScanLimiter;
  readonly lists: DelayListCache;
  readonly pendingMessageMemory: PendingMessageMemory;
  readonly reads: QueueReads;
  readonly settingsOf: (queue: QueueInfo) => QueueSettings;
  /** Reports messages that were deleted or became unreadable before they were acknowledged. */
  readonly onLost: (count: number) => void;
  /** Reports messages of a queue that failed and will be delivered again. */
  readonly onRedelivery: (id: number, count: number) => void;
  /** Reports that the queue may have messages available in the partition. */
  readonly onWork: (id: number, partition: string) => void;
}
