import assert from "node:assert/strict";
import { inFolder } from "../world/mod.ts";
import { IoTrace } from "./io_trace.ts";

const event = (what: number, thread: number, length = 0) =>
  new Uint8Array(new Float64Array([what, -1, thread, 7, 0, length, 0, 0]).buffer);
const end = (thread: number, result = 0) => event(3, thread, result);
const write = (byte: number) => [event(1, 0, 1), Uint8Array.of(byte), end(0, 1)];
const sync = (thread: number) => event(2, thread);

Deno.test("IoTrace reports each write once if a later sync completes first", () =>
  inFolder(async (folder) => {
    const events = [...write(1), sync(1), ...write(2), sync(2), end(2), end(1)];
    await Deno.writeFile(`${folder}/trace`, Buffer.concat(events));
    const { syncs } = new IoTrace(`${folder}/trace`).next();
    assert.deepEqual(syncs.map(({ writes }) => writes.map(({ bytes }) => bytes[0])), [[1, 2], []]);
  }));
