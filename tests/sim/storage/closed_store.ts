/**
 * Checks the output of `walrus verify` and `walrus dump` before the store is reopened.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type LogStore, verifyStore, type VerifyWorld } from "../../../storage/mod.ts";

/** The start offset and the end offset of each log. */
export type VerifiedLogs = ReadonlyMap<string, readonly number[]>;

/** Verifies a store that must have no corruption. Returns `null` if there is no store yet. */
export async function verifyClosedStore(world: VerifyWorld): Promise<VerifiedLogs | null> {
  const offsets = new Map<string, number[]>();
  const report = await verifyStore(world, {
    choose: (names) => names,
    take: (log, offset, { positions }) => {
      const all = offsets.getOrInsert(log, []);
      for (let message = 0; message < positions; message++) all.push(offset + message);
    },
  });
  if (report === null) return null;
  const corrupt = report.bad.filter(({ kind }) => kind === "corrupt");
  assert.deepEqual(corrupt, [], "verify finds corruption that recovery does not");
  for (const { name, startOffset, endOffset } of report.logs) {
    const all = Array.from({ length: endOffset - startOffset }, (_, i) => startOffset + i);
    assert.deepEqual(offsets.get(name) ?? [], all, `${name}: dump returns all entries`);
  }
  return new Map(report.logs.map((log) => [log.name, [log.startOffset, log.endOffset]]));
}

/** Checks that the reopened store has the logs that the verification reported. */
export function mustMatchVerified(store: LogStore, seen: VerifiedLogs): void {
  const logs = store.list().map(({ name }): [string, number[]] => {
    const { startOffset, endOffset } = store.get(name)!;
    return [name, [startOffset, endOffset]];
  });
  assert.deepEqual(new Map(logs), seen, "the opened store has the logs that verify reported");
}
