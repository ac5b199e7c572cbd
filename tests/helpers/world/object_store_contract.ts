/**
 * Contract tests for every `ObjectStore`, as test steps.
 *
 * @module
 */

import assert from "node:assert/strict";
import { crc32cByTables } from "../../../storage/common/crc32c.ts";
import {
  listObjects,
  type ObjectRange,
  type ObjectStore,
  PAGE_OBJECTS_MAX,
} from "../../../world/mod.ts";

export { crc32cByTables };

/** The capabilities in which object stores differ. */
export interface ContractOptions {
  /** Size of a large object. It must exceed two multipart parts. */
  largeBytes?: number;
  /** Whether `head` must return checksums. */
  hasChecksums?: boolean;
  /** Whether the store ignores `isCreateOnly` for multipart uploads. */
  replacesLarge?: boolean;
  /** Whether to test a listing with several pages, which takes seconds. */
  hasManyObjects?: boolean;
}

const text = (value: string) => new TextEncoder().encode(value);

/** Returns a byte pattern that reveals a misplaced chunk. */
export function patternOf(lengthBytes: number): Uint8Array {
  const words = new Uint32Array(Math.ceil(lengthBytes / 4));
  for (let at = 0; at < words.length; at++) words[at] = Math.imul(at + 1, 0x9e3779b1);
  return new Uint8Array(words.buffer, 0, lengthBytes);
}

/** Yields `bytes` in chunks that all reuse one buffer. */
export async function* inChunks(
  bytes: Uint8Array,
  pieceBytes = 700_001,
): AsyncGenerator<Uint8Array> {
  const memory = new Uint8Array(pieceBytes);
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    const piece = bytes.subarray(at, at + pieceBytes);
    memory.set(piece);
    yield memory.subarray(0, piece.length);
  }
}

/** Runs all steps on an empty object store. */
export async function checkObjectStore(
  t: Deno.TestContext,
  store: ObjectStore,
  { largeBytes = 3_000_000, ...has }: ContractOptions = {},
): Promise<void> {
  const read = async (name: string, range: ObjectRange = { bytesMax: 10 }) => {
    const { bytes, lengthBytes } = await store.get(name, range);
    return [new TextDecoder().decode(bytes), lengthBytes];
  };
  const names = async (prefix: string, after?: string) =>
    (await Array.fromAsync(listObjects(store, prefix, after))).map(({ name }) => name);
  const checkChecksum = (crc32c: number | null, bytes: Uint8Array) => {
    if (crc32c === null && !has.hasChecksums) return;
    assert.equal(crc32c, crc32cByTables(bytes, 0, bytes.length, 0));
  };

  await t.step("reads a complete object, a range and a suffix", async () => {
    const name = "a/$offsets~1/x+y=z&%41";
    await store.put(name, text("0123456789"));
    assert.deepEqual(await read(name), ["0123456789", 10]);
    assert.deepEqual(await read(name, { start: 2, length: 3 }), ["234", 10]);
    assert.deepEqual(await read(name, { start: 8, length: 5 }), ["89", 10]);
    assert.deepEqual(await read(name, { start: 10, length: 5 }), ["", 10]);
    assert.deepEqual(await read(name, { last: 4 }), ["6789", 10]);
    assert.deepEqual(await read(name, { last: 65_536 }), ["0123456789", 10]);
    assert.deepEqual(await names("a/$"), [name]);
    await store.put("a/empty", text(""));
    assert.deepEqual(await read("a/empty"), ["", 0]);
    assert.deepEqual(await read("a/empty", { last: 4 }), ["", 0]);
  });

  await t.step("rejects an object above the size limit, and an invalid name", async () => {
    await store.put("a/long", text("0123456789"));
    await assert.rejects(read("a/long", { bytesMax: 9 }), { kind: "invalid" });
    for (const name of ["a/../a/long", "/a", "a/\0", "a/.b"]) {
      await assert.rejects(read(name), { kind: "invalid" });
    }
  });

  await t.step("returns the size, checksum and modification time", async () => {
    const beforeMs = await store.nowMs();
    await store.put("b/one", text("hello"));
    const { crc32c, modifiedMs, ...head } = (await store.head("b/one"))!;
    checkChecksum(crc32c, text("hello"));
    assert.deepEqual(head, { name: "b/one", lengthBytes: 5, isArchived: false });
    const [listed] = (await store.list("b/")).objects;
    assert.equal(listed!.lengthBytes, 5);
    const afterMs = await store.nowMs();
    for (const ms of [modifiedMs, listed!.modifiedMs]) {
      assert.ok(ms > beforeMs - 2000 && ms < afterMs + 2000, `${beforeMs} ${ms} ${afterMs}`);
    }
  });

  await t.step("deletes many objects, including missing ones", async () => {
    const doomed = ["many/a&b", "many/<c>", "many/d/'e'"];
    for (const name of [...doomed, "many/kept"]) await store.put(name, text("1"));
    await store.deleteMany([...doomed, "many/never"]);
    await store.deleteMany([]);
    assert.deepEqual(await names("many/"), ["many/kept"]);
    await store.deleteMany(["many/kept"]);
    assert.deepEqual(await names("many/"), []);
  });

  await t.step("reports missing objects, and deletes an object", async () => {
    await store.put("c/d/one", text("1"));
    await store.delete("c/d/one");
    await store.delete("c/d/one");
    assert.equal(await store.head("c/d/one"), null);
    await assert.rejects(store.get("c/d/one", { bytesMax: 2 ** 26 }), {
      name: "ObjectStoreError",
      kind: "missing",
    });
    await assert.rejects(store.get("c/d/one", { last: 1 }), { kind: "missing" });
    await assert.rejects(store.copy("c/d/one", "c/two"), { kind: "missing" });
    assert.deepEqual([await names("c/"), await store.prefixes("c/")], [[], []]);
  });

  await t.step(
    "lets only one concurrent create succeed, and overwrites only if allowed",
    async () => {
      const writers = ["0", "1", "2", "3", "4"];
      const results = await Promise.all(
        writers.map((writer) =>
          store.put("d/one", text(writer), { isCreateOnly: true })
            .then(() => writer, (error) => error.kind)
        ),
      );
      assert.deepEqual(results.filter((result) => result !== "exists"), [(await read("d/one"))[0]]);
      await store.put("d/one", text("new"));
      assert.deepEqual(await read("d/one"), ["new", 3]);
    },
  );

  await t.step("writes a large object from chunks, and copies it", async () => {
    const bytes = patternOf(largeBytes);
    await store.put("e/large", inChunks(bytes), { isCreateOnly: true });
    if (!has.replacesLarge) {
      const other = inChunks(bytes.subarray(1));
      await assert.rejects(store.put("e/large", other, { isCreateOnly: true }), { kind: "exists" });
    }
    checkChecksum((await store.head("e/large"))!.crc32c, bytes);
    await store.copy("e/large", "e/$copy");
    await store.copy("e/$copy", "e/again");
    assert.deepEqual((await store.get("e/again", { bytesMax: 2 ** 26 })).bytes, bytes);
  });

  await t.step("creates no object if the body stream fails", async () => {
    const failure = new RangeError("the disk has failed");
    for (const lengthBytes of [10, largeBytes]) {
      const body = async function* () {
        yield* inChunks(patternOf(lengthBytes));
        throw failure;
      };
      await assert.rejects(store.put("f/cut", body()), (error) => error === failure);
    }
    assert.deepEqual(await names("f/"), []);
  });

  await t.step("lists objects in name order, and lists prefixes", async () => {
    const all = ["g/a-1", "g/a/1", "g/a/b/1", "g/a0", "g/b/1", "g/c"];
    for (const name of all.toReversed()) await store.put(name, text(name));
    assert.deepEqual(await names("g/"), all);
    assert.deepEqual(await names("g/a"), all.slice(0, 4));
    assert.deepEqual(await names("g/", "g/a/1"), all.slice(2));
    assert.deepEqual(await names("g/", "g/a/2"), all.slice(2));
    assert.deepEqual(await store.prefixes("g/"), ["a", "b"]);
    assert.ok((await store.prefixes("")).includes("g"));
  });

  if (has.hasManyObjects === false) return;
  await t.step("paginates listings", async () => {
    const all = Array.from({ length: PAGE_OBJECTS_MAX + 8 }, (_, n) => `h/${n % 3}/${n}`).sort();
    for (let at = 0; at < all.length; at += 16) {
      await Promise.all(all.slice(at, at + 16).map((name) => store.put(name, text("x"))));
    }
    assert.ok((await store.list("h/")).hasMore);
    assert.deepEqual(await names("h/"), all);
  });
}
