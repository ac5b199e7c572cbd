/**
 * The real disks: one directory, accessed through io_uring or, if that is missing, through positional file
 * calls. Both write the same bytes and keep the same promises (`world/disk.ts`). Uses `ffi/` and `world/`.
 *
 * @module
 */

export { hasIndex } from "./directory.ts";
export { makeDirectory, openDisk, type RealDisk } from "./open_disk.ts";
