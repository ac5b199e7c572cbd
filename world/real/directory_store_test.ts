import assert from "node:assert/strict";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { checkObjectStore } from "../../tests/helpers/world/object_store_contract.ts";
import { DirectoryStore } from "./directory_store.ts";

const unfinishedIn = (path: string) =>
  [...Deno.readDirSync(`${path}/.unfinished`)].map(({ name }) => name);

Deno.test("DirectoryStore is an ObjectStore, and leaves no unfinished files", (t) =>
  inFolder(async (path) => {
    await checkObjectStore(t, new DirectoryStore(path));
    assert.deepEqual(unfinishedIn(path), []);
  }));

Deno.test("DirectoryStore doesn't take a missing directory for an empty one", () =>
  inFolder(async (path) => {
    const store = new DirectoryStore(`${path}/not-mounted`);
    const calls = [
      () => store.put("a/b", new Uint8Array(1)),
      () => store.get("a/b", { bytesMax: 2 ** 26 }),
      () => store.head("a/b"),
      () => store.list("a/"),
      () => store.folders(""),
      () => store.delete("a/b"),
      () => store.nowMs(),
    ];
    for (const call of calls) await assert.rejects(call, { kind: "noBucket" });
    assert.deepEqual([...Deno.readDirSync(path)], []);
  }));

Deno.test("DirectoryStore removes what a crash has left, but not what another node writes", () =>
  inFolder(async (path) => {
    await Deno.mkdir(`${path}/.unfinished`);
    for (const name of ["old", "new"]) await Deno.writeTextFile(`${path}/.unfinished/${name}`, "");
    await Deno.utime(`${path}/.unfinished/old`, 1000, 1000);
    await new DirectoryStore(path).put("a", new Uint8Array(1));
    assert.deepEqual(unfinishedIn(path), ["new"]);
  }));

Deno.test("DirectoryStore doesn't go on below a disk that was unmounted", () =>
  inFolder(async (path) => {
    const writer = new DirectoryStore(path), reader = new DirectoryStore(path);
    await writer.put("c/first", new Uint8Array(1));
    await reader.head("c/first");
    await Deno.rename(`${path}/c`, `${path}/.away`);
    for (const store of [writer, reader]) {
      await assert.rejects(store.put("c/tail/a", new Uint8Array(1)), { kind: "noBucket" });
      await assert.rejects(store.head("c/first"), { kind: "noBucket" });
      await assert.rejects(store.list("c/tail/"), { kind: "noBucket" });
    }
    await Deno.rename(`${path}/.away`, `${path}/c`);
    await writer.put("c/tail/a", new Uint8Array(1));
  }));
