/**
 * Describes committed messages that lie beyond the sealed end of their segment, as after a recovery
 * with data loss. This node has kept them aside (`kept_tails.ts`).
 *
 * @module
 */

import { suggestCommand } from "../../../world/mod.ts";
import { crc32cByTables } from "../../../storage/mod.ts";
import { parsePartitionName } from "../../metadata/mod.ts";
import type { KeptTail } from "../../replication/mod.ts";
import { type DamagedSegment, UNKNOWN_LOSS } from "./damage_report.ts";

/** Returns the tail as a loss. Its acceptance deletes the tail. */
export function tailDamageOf(tail: KeptTail, nodeId: number): DamagedSegment {
  const { committedEndOffset: endOffset, firstOffset, logName, target } = tail;
  const { index, topic } = parsePartitionName(target.partition);
  const name = new TextEncoder().encode(logName);
  return {
    ...UNKNOWN_LOSS,
    id: `tail-${nodeId}-${crc32cByTables(name, 0, name.length, 0)}`,
    topic,
    partition: index,
    segment: target.segment,
    state: "lost",
    problem: null,
    dumpCommand: suggestCommand("walrus dump", [`${topic}/${index}`, {
      "--tails --json --data-dir <path>": true,
    }]),
    lostOffsetCount: endOffset - firstOffset,
    lost: [{ firstOffset, endOffset, fromMs: null, untilMs: null }],
    effects: [
      `Node ${nodeId} deletes its copy of these messages. Newer messages with the same offsets remain.`,
    ],
  };
}
