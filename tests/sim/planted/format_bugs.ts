/**
 * Planted bugs (`planted/bugs.ts`) that change a released format. Each changes the encoder and the
 * decoder alike, so no round trip detects it.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const DATA = "tests/compatibility/data_test.ts";
const FORMATS = "tests/compatibility/formats_test.ts";

function foundBy(test: NonNullable<PlantedBug["test"]>, edit: Edit): PlantedBug {
  return {
    rule: "UP1: a released format never changes",
    edits: [edit],
    scenario: null,
    seedsMax: 1,
    test,
  };
}

/** The planted bugs of this file, by name. */
export const PLANTED_FORMAT_BUGS: Readonly<Record<string, PlantedBug>> = {
  diskFormatChanged: foundBy(
    { file: DATA, filter: "opens the data directories" },
    {
      file: "storage/layout/checkpoint.ts",
      from: "  salt: u32,\n  journalEpoch: u32,",
      to: "  journalEpoch: u32,\n  salt: u32,",
    },
  ),
  bucketFormatChanged: foundBy(
    { file: DATA, filter: "restores the bucket in place" },
    {
      file: "server/features/backup/data_object.ts",
      from: "  topicEpoch: u32,\n  segment: u32,",
      to: "  segment: u32,\n  topicEpoch: u32,",
    },
  ),
  rpcFormatChanged: foundBy(
    { file: FORMATS, filter: "each codec" },
    {
      file: "server/replication/replica_calls.ts",
      from: "  hasProducers: bool,\n  hasQueues: bool,",
      to: "  hasQueues: bool,\n  hasProducers: bool,",
    },
  ),
  handshakeProofChanged: foundBy(
    { file: FORMATS, filter: "connections have the same bytes" },
    {
      file: "server/rpc/proof.ts",
      from: "`walrus node ${purpose}`",
      to: "`walrus peer ${purpose}`",
    },
  ),
  rpcShapeChanged: foundBy(
    { file: FORMATS, filter: "RPCs and stored JSON" },
    {
      file: "server/replication/replica_calls.ts",
      from: "ForLog<{ from: number; end: number }>",
      to: "ForLog<{ source: number; end: number }>",
    },
  ),
};
