/**
 * The real disk backends. Each accesses one directory, through io_uring or, as a fallback,
 * positional reads and writes. Both write the same bytes and implement the same contract
 * (`world/disk.ts`). Uses `ffi/` and `world/`.
 *
 * @module
 */

export { hasIndex } from "./directory.ts";
export { makeDirectory, openDisk, type RealDisk } from "./open_disk.ts";
