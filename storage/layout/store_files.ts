/**
 * The names of a store's files.
 *
 * | name | holds | when it is missing or damaged |
 * | ---- | ----- | ----------------------------- |
 * | `LOCK` | nothing; its lock shows that a process uses the directory | created again |
 * | `checkpoint-a`, `checkpoint-b` | the index (checkpoint.ts) | one: the other is used; both: the store does not open |
 * | `cold-00000001-a`, `cold-00000001-b` | the index of sealed logs (cold_record.ts) | one: the other is used, and both are rewritten; the same record in both: the store does not open |
 * | `data-00000001` … | the logs' extents (data_files.ts) | missing: the store does not open; damaged: reads of its records fail and say where |
 * | `reserve` | space for a full disk (writing/reserve.ts) | created again |
 *
 * @module
 */

import { CHECKPOINT_NAMES } from "./checkpoint.ts";
import { coldFileGeneration } from "./cold_record.ts";
import { dataFileNumber } from "./data_files.ts";

/** The file that holds back disk space. */
export const RESERVE_FILE = "reserve";

/** Whether a store may have created a file of that name. Other programs may use such names, too. */
export function isStoreFile(name: string): boolean {
  return CHECKPOINT_NAMES.some((checkpoint) => checkpoint === name) || name === RESERVE_FILE ||
    dataFileNumber(name) !== null || coldFileGeneration(name) !== null;
}
