/**
 * What a list, a search or a download has left out.
 *
 * @module
 */

import type { MessagePage } from "../api/mod.ts";
import { counted } from "../ui/format.ts";

/** Maximum number of offset ranges that a text lists. */
const RANGES_MAX = 5;

/**
 * All fields of a page but its messages and its position. A new field of the API therefore doesn't
 * compile until {@link omissionTexts} describes it.
 */
export type Omissions = {
  [Kind in Exclude<keyof MessagePage, "after" | "before" | "isEnd" | "messages" | "scanned">]:
    NonNullable<MessagePage[Kind]>;
};

/** Adds up the omissions of pages. */
export function omissionsOf(pages: readonly Partial<MessagePage>[]): Omissions {
  return {
    behindTransaction: pages.flatMap((page) => page.behindTransaction ?? []),
    trimmed: pages.flatMap((page) => page.trimmed ?? []),
    unreadable: pages.flatMap((page) => page.unreadable ?? []),
    undecoded: pages.reduce((sum, page) => sum + (page.undecoded ?? 0), 0),
    untested: pages.reduce((sum, page) => sum + (page.untested ?? 0), 0),
  };
}

/** Describes each kind of omission that has occurred. A complete result has no text. */
export function omissionTexts(omissions: Omissions): string[] {
  const { behindTransaction, trimmed, undecoded, unreadable, untested } = omissions;
  const deleted = trimmed.map((range) => ({ ...range, lastOffset: range.logStartOffset - 1 }));
  const texts: Record<keyof Omissions, string> = {
    behindTransaction: rangesText(behindTransaction, "behind an open transaction"),
    trimmed: rangesText(deleted, "deleted before loading"),
    unreadable: rangesText(unreadable, "in a corrupt or oversized batch"),
    undecoded: countText(undecoded, "could not be decoded"),
    untested: countText(untested, "too large for a condition"),
  };
  return Object.values(texts).filter((text) => text !== "");
}

function countText(count: number, reason: string): string {
  return count === 0 ? "" : `${counted(count, "message")} ${reason}`;
}

function rangesText(ranges: Omissions["unreadable"], reason: string): string {
  const all = ranges.reduce((sum, range) => sum + range.lastOffset - range.firstOffset + 1, 0);
  const names = ranges.slice(0, RANGES_MAX).map(({ firstOffset, lastOffset, partition }) =>
    `${partition}/${firstOffset}${lastOffset > firstOffset ? `–${lastOffset}` : ""}`
  );
  const more = ranges.length > RANGES_MAX ? " …" : "";
  return countText(all, `${reason} (partition/offset ${names.join(", ")}${more})`);
}
