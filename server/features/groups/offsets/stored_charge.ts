/**
 * Computes how much of its owner's memory quota a stored group or transactional id uses. That
 * amount is called its *charge*.
 *
 * Groups have one memory pool, and transactional ids another. Idle entries move to a temporary
 * file, and then need only about seven bytes of memory (docs/internals/groups.md). If only
 * those bytes counted, users could store gigabytes. That would fill the disk, and a new coordinator
 * would need minutes to read the offsets topic.
 *
 * `storedCharge` therefore counts 1/32 of the entry's size in the offsets topic, and at least
 * `INDEX_BYTES`. The size of the pool thus limits three things: the memory for the file's index,
 * the disk space, and the time to read the topic. For a pool above 64 MiB, the fraction is larger,
 * so that a full pool never stands for more than 2 GiB on disk.
 *
 * For example, a group with 3,200 bytes of records is charged 100 bytes in a pool of 16 MiB, which
 * is full at 512 MiB of records. In a pool of 128 MiB, the group is charged 200 bytes.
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
