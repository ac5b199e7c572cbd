import assert from "node:assert/strict";
import { inFolder, skippable } from "../../tests/helpers/world/mod.ts";
import { checkObjectStore } from "../../tests/helpers/world/object_store_contract.ts";
import { DirectoryStore } from "./directory_store.ts";
import { PinnedDirectory } from "./pinned_path.ts";

const ONE = new Uint8Array(1);
const WHOLE = { bytesMax: 100 };
/** Matches the pattern of temporary files, and is old enough to be cleaned up as one. */
const SECRET = "00000000-0000-0000-0000-000000000000";

const unfinishedIn = (path: string) =>
  [...Deno.readDirSync(`${path}/.unfinished`)].map(({ name }) => name);

Deno.test("DirectoryStore implements ObjectStore, and leaves no temporary files", (t) =>
  inFolder(async (path) => {
    await checkObjectStore(t, new DirectoryStore(path));
    assert.deepEqual(unfinishedIn(path), []);
  }));

Deno.test("DirectoryStore does not treat a missing directory as empty", () =>
  inFolder(async (path) => {
    const store = new DirectoryStore(`${path}/not-mounted`);
    const calls = [
      () => store.put("a/b", new Uint8Array(1)),
      () => store.get("a/b", { bytesMax: 2 ** 26 }),
      () => store.head("a/b"),
      () => store.list("a/"),
      () => store.prefixes(""),
      () => store.delete("a/b"),
      () => store.nowMs(),
    ];
    for (const call of calls) await assert.rejects(call, { kind: "noBucket" });
    assert.deepEqual([...Deno.readDirSync(path)], []);
  }));

Deno.test("DirectoryStore removes only temporary files left by a crash", () =>
  inFolder(async (path) => {
    await Deno.mkdir(`${path}/.unfinished`);
    const [old, recent] = [crypto.randomUUID(), crypto.randomUUID()];
    for (const name of [old, recent, "node.json"]) {
      await Deno.writeTextFile(`${path}/.unfinished/${name}`, "");
    }
    for (const name of [old, "node.json"]) {
      await Deno.utime(`${path}/.unfinished/${name}`, 1000, 1000);
    }
    await new DirectoryStore(path).put("a", new Uint8Array(1));
    assert.deepEqual(unfinishedIn(path).sort(), [recent, "node.json"]);
  }));

Deno.test("DirectoryStore does not write to the mount point of an unmounted disk", () =>
  inFolder(async (path) => {
    const writer = new DirectoryStore(path);
    const reader = new DirectoryStore(path);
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

Deno.test("DirectoryStore treats a missing directory as deleted if another one still exists", () =>
  inFolder(async (path) => {
    const writer = new DirectoryStore(path);
    const reader = new DirectoryStore(path);
    await writer.put("old/first", new Uint8Array(1));
    await reader.head("old/first");
    // The bucket is emptied, and the backup moves to a new directory.
    await Deno.remove(`${path}/old`, { recursive: true });
    await writer.put("new/first", new Uint8Array(1));
    await reader.head("new/first");
    await assert.rejects(reader.copy("old/first", "new/copy"), { kind: "missing" });
    await writer.put("old/claims/closed", new Uint8Array(0));
  }));

/** A bucket, and an outside directory with a file that no call may read, modify or delete. */
async function besideSecret(path: string) {
  const bucket = `${path}/bucket`;
  const outside = `${path}/outside`;
  for (const folder of [bucket, outside]) await Deno.mkdir(folder);
  await Deno.writeTextFile(`${outside}/${SECRET}`, "secret");
  await Deno.utime(`${outside}/${SECRET}`, 1000, 1000);
  const assertUntouched = () => {
    assert.deepEqual([...Deno.readDirSync(outside)].map(({ name }) => name), [SECRET]);
    assert.equal(Deno.readTextFileSync(`${outside}/${SECRET}`), "secret");
  };
  return { bucket, outside, store: new DirectoryStore(bucket), assertUntouched };
}

Deno.test("DirectoryStore never follows a symbolic link to a directory", () =>
  inFolder(async (path) => {
    const { assertUntouched, bucket, outside, store } = await besideSecret(path);
    await store.put("a/own", ONE);
    for (const folder of ["top", "a/deep"]) {
      await Deno.symlink(outside, `${bucket}/${folder}`);
      const name = `${folder}/${SECRET}`;
      const calls = [
        () => store.get(name, WHOLE),
        () => store.head(name),
        () => store.list(`${folder}/`),
        () => store.prefixes(`${folder}/`),
        () => store.copy(name, "a/copy"),
        () => store.copy("a/own", name),
        () => store.put(name, ONE),
        () => store.put(`${folder}/new/one`, ONE, { isCreateOnly: true }),
        () => store.delete(name),
      ];
      for (const call of calls) {
        await assert.rejects(call, { kind: "denied", message: /symbolic link/ });
      }
    }
    assert.deepEqual((await store.list("")).objects.map(({ name }) => name), ["a/own"]);
    await assert.rejects(store.list("../outside/"), { kind: "invalid" });
    await assert.rejects(store.prefixes("../"), { kind: "invalid" });
    await Deno.remove(`${bucket}/.unfinished`);
    await Deno.symlink(outside, `${bucket}/.unfinished`);
    await assert.rejects(new DirectoryStore(bucket).put("a/b", ONE), { kind: "denied" });
    await assert.rejects(new DirectoryStore(bucket).nowMs(), { kind: "denied" });
    assertUntouched();
  }));

Deno.test("DirectoryStore reads only regular files, and never writes through a link", () =>
  inFolder(async (path) => {
    const { assertUntouched, bucket, outside, store } = await besideSecret(path);
    await Deno.symlink(`${outside}/${SECRET}`, `${bucket}/link`);
    await Deno.symlink(`${outside}/absent`, `${bucket}/dangling`);
    await Deno.symlink("/dev/zero", `${bucket}/device`);
    const names = ["link", "dangling", "device"];
    // Opening a FIFO blocks until it has a writer.
    const fifo = await Promise.try(() =>
      new Deno.Command("mkfifo", { args: [`${bucket}/fifo`] }).output()
    ).catch(() => null);
    if (fifo?.success) names.push("fifo");
    assert.deepEqual((await store.list("")).objects, []);
    for (const name of names) {
      await assert.rejects(store.get(name, WHOLE), { kind: "invalid" });
      await assert.rejects(store.copy(name, "copy"), { kind: "invalid" });
      assert.equal(await store.head(name), null);
      await assert.rejects(store.put(name, ONE, { isCreateOnly: true }), { kind: "exists" });
      await store.put(name, ONE);
      assert.deepEqual((await store.get(name, WHOLE)).bytes, ONE);
    }
    assertUntouched();
  }));

Deno.test("DirectoryStore neither modifies nor discloses data through a hard link", () =>
  inFolder(async (path) => {
    const { assertUntouched, bucket, outside, store } = await besideSecret(path);
    for (const name of ["a", "b"]) await Deno.link(`${outside}/${SECRET}`, `${bucket}/${name}`);
    await store.copy("a", "copy");
    assert.equal((await Deno.stat(`${bucket}/copy`)).mode! & 0o077, 0);
    await store.put("a", ONE);
    await store.delete("b");
    assertUntouched();
  }));

Deno.test({
  ...skippable(
    "DirectoryStore does not follow a link that replaces a directory during a call",
    Deno.build.os === "linux" ? null : "it needs Linux",
  ),
  fn: () =>
    inFolder(async (path) => {
      const { assertUntouched, bucket, outside, store } = await besideSecret(path);
      const name = `a/${SECRET}`;
      const { openDirectory } = PinnedDirectory.prototype;
      const calls = [
        async () => assert.deepEqual((await store.get(name, WHOLE)).bytes, ONE),
        async () => assert.equal((await store.head(name))!.lengthBytes, 1),
        async () => assert.equal((await store.list("a/")).objects[0]!.lengthBytes, 1),
        () => store.put(name, ONE),
        () => store.delete(name),
      ];
      for (const [at, call] of calls.entries()) {
        await store.put(name, ONE);
        // The attacker wins the race: the swap comes right after the check.
        PinnedDirectory.prototype.openDirectory = async function (entry) {
          const opened = await openDirectory.call(this, entry);
          if (entry !== "a") return opened;
          await Deno.rename(`${bucket}/a`, `${bucket}/moved${at}`);
          await Deno.symlink(outside, `${bucket}/a`);
          return opened;
        };
        await call().finally(() => PinnedDirectory.prototype.openDirectory = openDirectory);
        assertUntouched();
        await Deno.remove(`${bucket}/a`);
        await Deno.mkdir(`${bucket}/a`);
      }
    }),
});
