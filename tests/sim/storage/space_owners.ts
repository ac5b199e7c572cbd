/**
 * Checks that each byte of a store's data files has exactly one owner.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ByteRange, DataFile } from "../../../storage/layout/mod.ts";
import { WalStore } from "../../../storage/log_store.ts";
import type { LogStore } from "../../../storage/mod.ts";

interface OwnedRange extends ByteRange {
  readonly owner: string;
}

/** Throws if two owners overlap, if a range has no owner, or if an owner's file was deleted. */
export function mustHaveOneOwner(store: LogStore): void {
  assert(store instanceof WalStore);
  const { files, owners } = store.describeSpace();
  const byFile = new Map<DataFile, OwnedRange[]>();
  for (const file of files.all()) byFile.set(file, listedRangesOf(file));
  // A closed store has no files.
  if (byFile.size === 0) return;
  const add = (range: ByteRange, owner: string) => {
    // A log may refer to a missing file, if it has no records there.
    if (range.length === 0 || range.file.disk === null) return;
    const ranges = byFile.get(range.file);
    if (ranges === undefined) assert.fail(`${owner} owns space in the deleted ${range.file.name}`);
    ranges.push({ ...range, owner });
  };
  for (const [range, owner] of files.withheld) add(range, `the ${owner}`);
  for (const [owner, ranges] of owners) for (const range of ranges) add(range, owner);
  for (const [file, ranges] of byFile) mustCover(file, ranges);
}

function listedRangesOf(file: DataFile): OwnedRange[] {
  const lists = { "the free list": file.free, "a hole": file.holes, "a cold log": file.cold };
  return Object.entries(lists).flatMap(([owner, list]) =>
    [...list.within(0, Infinity)].map((span) => ({ ...span, file, owner }))
  );
}

function mustCover(file: DataFile, ranges: OwnedRange[]): void {
  const footer = { file, start: file.sizeBytes, length: 0, owner: "the footer" };
  let previous = { end: 0, owner: "nobody" };
  for (const { length, owner, start } of [...ranges.sort((a, b) => a.start - b.start), footer]) {
    if (start < previous.end) {
      assert.fail(`byte ${start} of ${file.name} belongs to ${previous.owner} and to ${owner}`);
    }
    if (start > previous.end) {
      assert.fail(`bytes ${previous.end} to ${start} of ${file.name} have no owner`);
    }
    previous = { end: start + length, owner };
  }
}
