/** Interrupts `walrus cli put` with signals and by killing its node, and resumes it as advised. */

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder, testSeeds } from "../helpers/world/mod.ts";
import { SeededRandom } from "../sim/world/mod.ts";
import { startCommand } from "./command.ts";
import { pause, until, withCluster } from "./mod.ts";

const LINES = 1_500_000;
const KEYS = 101;
const INTERRUPTIONS = 10;

for (const [index, seed] of testSeeds(2).entries()) {
  const [partitions, flags] = index % 2 === 0 ? [5, " -K :"] : [1, ""];
  Deno.test(`A load into ${partitions} partitions has each line once after ten interruptions (seed ${seed})`, () =>
    inFolder((folder) =>
      withCluster({}, async ({ cluster: { addresses }, nodes: [node], restart }) => {
        const random = new SeededRandom(seed);
        const lines = Array.from(
          { length: LINES },
          (_, i) => `${i % KEYS}:${i} ${"x".repeat(150)}\n`,
        );
        await Deno.writeTextFile(`${folder}/input`, lines.join(""));
        await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
        await client.createTopic("t", { partitions });
        const stored = async () =>
          (await client.offsets("t")).reduce((sum, each) => sum + each.lastStableOffset, 0);
        const put = (timeout: string, resume: string) =>
          startCommand(
            `cli --addr ${addresses} --timeout ${timeout} put t -f ${folder}/input${flags}${resume}`,
            { XDG_STATE_HOME: folder },
          );
        let resume = "";
        const codes: number[] = [];
        while (codes.length < INTERRUPTIONS) {
          const before = await stored();
          const isKill = codes.length % 2 === 0;
          const run = put(isKill ? "2s" : "60s", resume);
          const goal = before + random.below(10_000);
          while (run.child.exitCode === null && await stored() <= goal);
          if (isKill) await node!.kill();
          else run.child.kill(random.pick(["SIGINT", "SIGTERM", "SIGKILL", "SIGKILL"]));
          codes.push(await run.code);
          assert.notEqual(codes.at(-1), 0, `the load ended after ${codes.length} runs`);
          resume = " --resume";
          if (isKill) await restart();
        }
        assert.ok(codes.includes(4), `no outcome was unknown: ${codes}`);
        const last = put("60s", resume);
        assert.equal(await last.code, 0, last.text);
        const next = Array.from({ length: KEYS }, (_, key) => key);
        let count = 0;
        for await (const messages of client.batches("t", { follow: false })) {
          for (const message of messages) {
            const number = parseInt(message.text()!.replace(/^\d+:/, ""));
            if (number !== next[number % KEYS]) assert.fail(`line ${number} is out of place`);
            next[number % KEYS]! += KEYS;
            count++;
          }
        }
        assert.equal(count, LINES);
      }, { nodes: 1 })
    ));
}

Deno.test("A stream sends each line at once, and waits through an outage", () =>
  withCluster({}, async ({ cluster: { addresses }, nodes: [node], restart }) => {
    await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
    await client.createTopic("t");
    const run = startCommand(`cli --addr ${addresses} put t -`, {});
    run.child.stdin.write("before\n");
    await client.tail("t", { from: "earliest" }).next();
    await node!.kill();
    run.child.stdin.write("during\n");
    await until("put reports the outage", () => run.text.includes("Waiting for the cluster"));
    await restart();
    run.child.stdin.end("after");
    assert.equal(await run.code, 0, run.text);
    const values = await Array.fromAsync(
      client.tail("t", { follow: false }),
      (each) => each.text(),
    );
    assert.deepEqual(values, ["before", "during", "after"]);
  }, { nodes: 1 }));

Deno.test("A followed log is shipped once, through rotations and kills", () =>
  inFolder((folder) =>
    withCluster({}, async ({ cluster: { addresses } }) => {
      await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
      await client.createTopic("t");
      const log = `${folder}/app.log`;
      let count = 0;
      const write = async () => {
        await pause(20); // Rotated files are ordered by their times.
        fs.appendFileSync(log, Array.from({ length: 100 }, () => `${count++}\n`).join(""));
      };
      const shipped = () =>
        until(
          "the lines are stored",
          async () => (await client.offsets("t"))[0]!.lastStableOffset >= count,
        );
      const start = () =>
        startCommand(`cli --addr ${addresses} put t -F -f ${log}`, { XDG_STATE_HOME: folder });
      let rotations = 0;
      const rename = () => fs.renameSync(log, `${log}.${++rotations}`);
      const copy = () => {
        fs.copyFileSync(log, `${log}.${++rotations}`);
        fs.truncateSync(log);
      };
      let run = start();
      for (const rotate of [rename, copy]) {
        await write().then(shipped).then(write).then(rotate).then(write).then(shipped).then(write);
        run.child.kill("SIGKILL");
        await run.code;
        await write().then(rotate).then(write).then(rotate).then(write);
        run = start();
      }
      await shipped();
      run.child.kill("SIGTERM");
      assert.equal(await run.code, 0, run.text);
      const values = await Array.fromAsync(
        client.tail("t", { follow: false }),
        (each) => Number(each.text()),
      );
      assert.deepEqual(
        values,
        Array.from({ length: count }, (_, at) => at),
      );
    }, { nodes: 1 })
  ));

/** Runs a test with a log that is shipped to the topic `t`, which starts without `put`. */
function withLog(
  test: (bench: {
    log: string;
    append(text: string): Promise<void>;
    start(): ReturnType<typeof startCommand>;
    /** Runs `put` and `meanwhile`, and asserts that the topic then has these values. */
    ship(values: string, meanwhile?: () => Promise<void>): Promise<void>;
    stored(): Promise<string>;
  }) => Promise<void>,
): Promise<void> {
  return inFolder((folder) =>
    withCluster({}, async ({ cluster: { addresses } }) => {
      await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
      await client.createTopic("t");
      const log = `${folder}/app.log`;
      // Rotated files are ordered by their times.
      const append = (text: string) => pause(20).then(() => fs.appendFileSync(log, text));
      const start = () =>
        startCommand(
          `cli --addr ${addresses} put t -F -f ${log} --progress ${folder}/progress`,
          {},
        );
      const stored = async () => {
        const messages = await Array.fromAsync(client.tail("t", { follow: false }));
        return messages.map((each) => each.text()!.trim()).join(" ");
      };
      const ship = async (values: string, meanwhile?: () => Promise<void>) => {
        const run = start();
        await until(
          "put has started",
          () => fs.statSync(`${folder}/progress`, { throwIfNoEntry: false })?.size! > 0,
        );
        await meanwhile?.();
        const isDone = async () => (await stored()).endsWith(values.slice(-1));
        await until(
          "the last line is stored",
          async () => run.child.exitCode !== null || await isDone(),
        );
        run.child.kill("SIGTERM");
        assert.deepEqual([await run.code, await stored()], [0, values], run.text);
      };
      await test({ append, log, ship, start, stored });
    }, { nodes: 1 })
  );
}

Deno.test("A followed log that was empty at first loses nothing to a rotation", () =>
  withLog(async ({ append, log, ship }) => {
    fs.writeFileSync(`${log}.1`, "older\n");
    await append("").then(() => ship(""));
    await append("1\n").then(() => fs.renameSync(log, `${log}.2`));
    await append("2\n").then(() => ship("1 2"));
  }));

Deno.test("The files of a followed log may start with the same header", () =>
  withLog(async ({ append, log, ship }) => {
    await append("h\n").then(() => ship("h"));
    await append("1\n").then(() => fs.renameSync(log, `${log}.1`));
    await append("h\n2\n").then(() => ship("h 1 h 2"));
  }));

Deno.test("A followed log continues if copytruncate has copied less than is stored", () =>
  withLog(async ({ append, log, ship, stored }) => {
    await append(`${"1".padEnd(300)}\n`);
    await ship("1 2 3", async () => {
      fs.copyFileSync(log, `${log}.1`);
      await append("2\n");
      await until("the line is stored", async () => await stored() === "1 2");
      fs.truncateSync(log);
      await append("3\n");
    });
  }));

Deno.test("A followed log stops at a compressed file, and continues after gunzip", () =>
  withLog(async ({ append, log, ship, start }) => {
    await append("1\n").then(() => ship("1"));
    fs.renameSync(log, `${log}.1`);
    fs.writeFileSync(`${log}.2.gz`, gzipSync("2\n"));
    await append("3\n");
    const run = start();
    assert.equal(await run.code, 1);
    assert.match(run.text, /app.log.2.gz, is compressed.*Decompress it/s);
    fs.writeFileSync(`${log}.2`, gunzipSync(fs.readFileSync(`${log}.2.gz`)));
    fs.rmSync(`${log}.2.gz`);
    await ship("1 2 3");
  }));

Deno.test("A followed log is refused at its next start if the topic was re-created", () =>
  inFolder((folder) =>
    withCluster({}, async ({ cluster: { addresses } }) => {
      await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
      await client.createTopic("t");
      fs.writeFileSync(`${folder}/log`, "1\n");
      const start = () =>
        startCommand(`cli --addr ${addresses} put t -F -f ${folder}/log`, {
          XDG_STATE_HOME: folder,
        });
      const first = start();
      await until(
        "the line is stored",
        async () => (await client.offsets("t"))[0]!.lastStableOffset === 1,
      );
      first.child.kill("SIGTERM");
      assert.equal(await first.code, 0);
      await client.deleteTopic("t");
      await client.createTopic("t");
      const second = start();
      assert.equal(await second.code, 1);
      assert.match(second.text, /was deleted and created again/);
    }, { nodes: 1 })
  ));

Deno.test("A finished load of a file isn't resumed from the progress of an idle stream", () =>
  inFolder((folder) =>
    withCluster({}, async ({ cluster: { addresses } }) => {
      await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
      await client.createTopic("t");
      const put = (words: string) =>
        startCommand(`cli --addr ${addresses} put t ${words}`, { XDG_STATE_HOME: folder });
      const idle = put("-");
      await until(
        "put has started",
        () => fs.globSync(`${folder}/**/*.jsonl`).some((path) => fs.statSync(path).size > 0),
      );
      idle.child.kill("SIGKILL");
      await idle.code;
      fs.writeFileSync(`${folder}/input`, "a\n");
      assert.equal(await put(`-f ${folder}/input`).code, 0);
      const again = put(`-f ${folder}/input --resume`);
      assert.equal(await again.code, 1, again.text);
    }, { nodes: 1 })
  ));

Deno.test("A piped copy is resumed after its export has ended early", () =>
  inFolder((folder) =>
    withCluster({}, async ({ cluster: { addresses } }) => {
      await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
      await client.createTopic("t");
      for (const [count, flag] of [[2, ""], [3, " --resume"], [3, " --resume"]] as const) {
        const words = `cli --addr ${addresses} put t --json -${flag}`;
        const run = startCommand(words, { XDG_STATE_HOME: folder });
        run.child.stdin.end('{"text":"a"}\n'.repeat(count));
        assert.equal(await run.code, 0, run.text);
        assert.equal((await client.offsets("t"))[0]!.lastStableOffset, count);
      }
    }, { nodes: 1 })
  ));
