/**
 * A program that uses a data directory once, with the library of any source tree. It checks what
 * the earlier turns have left, consumes part of it, and appends more.
 *
 *     deno run -A library_turn.ts ROOT DATA_DIR TURN close|kill
 *
 * Turns count from 0. Each one appends 100 entries to each topic and consumes 80, so that space is
 * reused while the other version's entries are still unread.
 *
 * @module
 */

import assert from "node:assert/strict";
import type * as Library from "../../mod.ts";

const TOPICS = ["orders", "événements/2027"];
const APPENDS_PER_TURN = 100;
const READS_PER_TURN = 80;

/** Returns the entry at an offset. Sizes range from a few bytes to 200 KB. */
function entryAt(topic: string, offset: number): string {
  return `${topic} ${offset} `.padEnd(offset % 2 * (offset * 7919 % 200_000), `${offset}`);
}

const [root, dataDir, turn, ending] = Deno.args as [string, string, string, string];
const { Walrus }: typeof Library = await import(`file://${root}/mod.ts`);
const fsync = Number(turn) % 3 === 0 ? "none" : "each";
const walrus = await Walrus.open({ dataDir, fsync, log: assert.fail });
const readOffset = Number(turn) * READS_PER_TURN;
const endOffset = Number(turn) * APPENDS_PER_TURN;

await Promise.all(TOPICS.map(async (topic) => {
  for (let offset = endOffset; offset < endOffset + APPENDS_PER_TURN; offset++) {
    assert.equal(await walrus.appendForTopic(topic, entryAt(topic, offset)), offset);
  }
  for (let offset = readOffset; offset < readOffset + READS_PER_TURN; offset++) {
    const text = new TextDecoder().decode((await walrus.readNext(topic, { checkpoint: true }))!);
    assert.ok(text === entryAt(topic, offset), `${topic} has another entry at offset ${offset}`);
  }
}));

if (ending === "kill") Deno.kill(Deno.pid, "SIGKILL");
await walrus.close();
