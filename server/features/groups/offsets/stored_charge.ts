/**
 * The charge for state that can leave memory. It is a fraction of the state's size on disk, so one
 * limit bounds the index, the disk space and the time of a load.
 *
 * @module
 */

/** Bytes on disk per charged byte. */
const DISK_RATIO_MAX = 32;
/** Maximum size of one pool's state on disk, in bytes. */
const DISK_BYTES_MAX = 2 * 1024 ** 3;
/** Memory for a spilled entry's place in the index, excluding spare capacity, in bytes. */
const INDEX_BYTES = 6;

/** Size of a record in the offsets topic, excluding strings and an id's state, in bytes. */
export const RECORD_BYTES = 64;

/**
 * Returns the charge for a group or an id with `diskBytes` of records, in a pool of `poolBytes`.
 */
export function storedCharge(diskBytes: number, poolBytes: number): number {
  const ratio = Math.min(DISK_RATIO_MAX, DISK_BYTES_MAX / poolBytes);
  return diskBytes <= 0 ? 0 : Math.max(INDEX_BYTES, Math.ceil(diskBytes / ratio));
}

/** Returns an upper bound for the size of a string in UTF-8. It is exact for printable ASCII. */
export function textBytes(text: string): number {
  return text === "" || !/[^ -~]/.test(text) ? text.length : 3 * text.length;
}
