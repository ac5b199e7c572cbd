import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { fileURLToPath } from "node:url";
import { Walrus } from "../../storage/library/mod.ts";
import { runVerify } from "./verify.ts";

async function newStore(): Promise<string> {
  const dataDir = await Deno.makeTempDir();
  const walrus = await Walrus.open({ dataDir });
  await walrus.batchAppendForTopic("orders", Array.from({ length: 50 }, (_, i) => `order ${i}`));
  await walrus.appendForTopic("other", "x");
  await walrus.close();
  return dataDir;
}

async function verify(dataDir: string, json: boolean): Promise<{ code: number; text: string }> {
  let text = "";
  const code = await runVerify({ dataDir, json }, { out: (more) => text += more });
  return { code, text };
}

Deno.test("runVerify() reports an intact log store, and doesn't change it", async () => {
  const dataDir = await newStore();
  const before = await Deno.readFile(`${dataDir}/checkpoint-a`);
  const { code, text } = await verify(dataDir, false);
  assert.equal(code, 0, text);
  assert.match(text, /t\/orders .* 50 +ok/);
  assert.match(text, /No problems found: 2 logs, .* 1 data file of /);
  assert.deepEqual(await Deno.readFile(`${dataDir}/checkpoint-a`), before);
  const report = JSON.parse((await verify(dataDir, true)).text);
  assert.deepEqual(report.bad, []);
  assert.equal(report.clean, true);
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("walrus verify writes nothing, and reads files without write permission", async () => {
  const dataDir = await newStore();
  const main = fileURLToPath(new URL("../../main.ts", import.meta.url));
  const may = ["--no-prompt", "--allow-read", "--allow-env", "--allow-ffi", "--allow-sys"];
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-q", ...may, main, "verify", "--data-dir", dataDir],
  }).output();
  assert.equal(code, 0, new TextDecoder().decode(stderr));
  assert.match(new TextDecoder().decode(stdout), /No problems found/);
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runVerify() reports the location of corruption", async () => {
  const dataDir = await newStore();
  const path = `${dataDir}/data-00000001`;
  const bytes = await Deno.readFile(path);
  const place = new TextDecoder("latin1").decode(bytes).lastIndexOf("order 7");
  assert(place > 0);
  bytes[place]! ^= 1;
  await Deno.writeFile(path, bytes);
  const { code, text } = await verify(dataDir, false);
  assert.equal(code, 1);
  assert.match(text, /t\/orders .*CORRUPT/);
  assert.match(
    text,
    /BAD {2}t\/orders: positions 0 to 49 can't be read, data-00000001 at byte \d+/,
  );
  const report = JSON.parse((await verify(dataDir, true)).text);
  assert.equal(report.bad[0].log, "t/orders");
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runVerify() reports a corrupt journal, the known logs, and the recommended action", async () => {
  const dataDir = await Deno.makeTempDir();
  const walrus = await Walrus.open({ dataDir });
  for (const text of ["first", "second", "third"]) await walrus.appendForTopic("orders", text);
  // Simulate a crash, so that the next start would replay the journal.
  const killed = await Deno.makeTempDir();
  for await (const { name } of Deno.readDir(dataDir)) {
    await Deno.copyFile(`${dataDir}/${name}`, `${killed}/${name}`);
  }
  await walrus.close();
  const path = `${killed}/data-00000001`;
  const bytes = await Deno.readFile(path);
  bytes[Buffer.from(bytes).indexOf("second")]! ^= 1;
  await Deno.writeFile(path, bytes);
  const { code, text } = await verify(killed, false);
  assert.equal(code, 1);
  assert.match(text, /t\/orders +0–1 +1 +ok, end uncertain/);
  assert.match(
    text,
    /BAD {2}catalog: positions \d+ to \d+ can't be read, data-00000001 at byte \d+/,
  );
  assert.match(
    text,
    /The journal is corrupt: .* keep it: .*nodes remove.* --join to .*backup/,
  );
  const report = JSON.parse((await verify(killed, true)).text);
  assert.deepEqual(report.bad.map(({ log }: { log: string }) => log), ["catalog"]);
  await assert.rejects(Walrus.open({ dataDir: killed }), {
    name: "CorruptionError",
    message: /journal is corrupt in data-00000001 at byte \d+\. .*walrus dump.*backup/,
  });
  for (const directory of [dataDir, killed]) await Deno.remove(directory, { recursive: true });
});

Deno.test("runVerify() reports a corrupt or missing index, which the next start repairs", async () => {
  for (const name of ["checkpoint-a", "checkpoint-b"]) {
    const dataDir = await newStore();
    const bytes = await Deno.readFile(`${dataDir}/${name}`);
    bytes[bytes.length >> 1]! ^= 1;
    const damage = () => Deno.writeFile(`${dataDir}/${name}`, bytes);
    for (const spoil of [damage, () => Deno.remove(`${dataDir}/${name}`)]) {
      await spoil();
      const { code, text } = await verify(dataDir, false);
      assert.equal(code, 1);
      assert.match(
        text,
        new RegExp(`^BAD {2}${name} is corrupt or missing\\. No data is lost: `, "m"),
      );
      assert.doesNotMatch(text, /No problems found/);
      assert.equal(JSON.parse((await verify(dataDir, true)).text).badIndex, name);
      await (await Walrus.open({ dataDir })).close();
      assert.match(
        (await verify(dataDir, false)).text,
        /t\/orders .* 50 +ok\n.*\nNo problems found/s,
      );
    }
    await Deno.remove(dataDir, { recursive: true });
  }
});

Deno.test("runVerify() reads a backup without the empty lock file", async () => {
  const dataDir = await newStore();
  await Deno.remove(`${dataDir}/LOCK`);
  const { code, text } = await verify(dataDir, false);
  assert.equal(code, 0, text);
  await assert.rejects(Deno.stat(`${dataDir}/LOCK`));
  await Deno.remove(dataDir, { recursive: true });
});

Deno.test("runVerify() rejects a path without a log store, and doesn't create one", async () => {
  const directory = await Deno.makeTempDir();
  await assert.rejects(verify(`${directory}/nothing`, false), { name: "FailureError" });
  await assert.rejects(Deno.stat(`${directory}/nothing`));
  await Deno.remove(directory, { recursive: true });
});
