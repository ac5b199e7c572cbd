// Usage: log.js PACKAGE COUNT. Verifies and counts the entries, then appends COUNT more, and prints their offsets.

import assert from "node:assert/strict";
import { writeSync } from "node:fs";
import process from "node:process";

const { Walrus } = await import(process.argv[2]);
const entryAt = (offset) => new Uint8Array(offset % 10 === 9 ? 1 << 20 : 100).fill(offset + 1);
const log = await Walrus.open({ dataDir: "log" });
let offset = 0;
while (true) {
  const entries = await log.readFrom("t", offset);
  if (entries.length === 0) break;
  for (const { payload } of entries) assert.deepEqual(payload, entryAt(offset++));
}
writeSync(1, `found ${offset}\n`);
for (const end = offset + Number(process.argv[3]); offset < end; offset++) {
  writeSync(1, `acked ${await log.appendForTopic("t", entryAt(offset))}\n`);
}
await log.close();
