/**
 * Validates the names that clients send to the group coordinator.
 *
 * @module
 */

import { GroupError } from "./group_error.ts";

/**
 * Maximum length of a group, member, topic or protocol name, in characters. ⛔ A record with a name
 * above 64 KiB can't be decoded. It would make the offsets topic unreadable, and all groups and
 * committed offsets would be lost.
 */
export const NAME_CHARS_MAX = 1000;

/** Validates the group id, and the length of other client-supplied names. @throws {GroupError} */
export function validateNames(groupId: string, others: readonly string[] = []): void {
  // UTF-8 can't encode such an id, so its offsets would be stored under a different one.
  if (!groupId.isWellFormed()) {
    throw new GroupError("invalidGroup", "invalid group id: it contains an unpaired surrogate");
  }
  const tooLong = [groupId, ...others].find(({ length }) => length > NAME_CHARS_MAX);
  if (tooLong === undefined && groupId !== "") return;
  const text = `invalid id or name length ${tooLong?.length ?? 0}: expected 1 to ${NAME_CHARS_MAX}`;
  throw new GroupError("invalidGroup", text);
}
