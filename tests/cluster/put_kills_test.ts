/** Interrupts `walrus cli put` with signals and by killing its node, and resumes it as advised. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { WalrusClient } from "../../client/mod.ts";
import { launchOptions } from "../../tools/local/local_node.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder, testSeeds } from "../helpers/world/mod.ts";
import { SeededRandom } from "../sim/world/mod.ts";
import { startCommand } from "./command.ts";
import { until, withCluster } from "./mod.ts";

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

Deno.test("Without --progress, put tells finished, unfinished and unknown loads apart", () =>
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
      assert.equal(await again.code, 0, again.text);
      assert.match(again.text, /already finished/);
      fs.writeFileSync(`${folder}/other`, "b\n");
      const other = put(`-f ${folder}/other --resume`);
      assert.equal(await other.code, 1);
      assert.match(other.text, /has no recorded load/);
      fs.writeFileSync(`${folder}/input`, "k:c\nd\n");
      assert.equal(await put(`-f ${folder}/input -K :`).code, 1);
      const unasked = put(`-f ${folder}/input -K :`);
      assert.equal(await unasked.code, 1);
      assert.match(unasked.text, /is unfinished.*--resume.*--restart/s);
      const unrecorded = startCommand(`cli --addr ${addresses} put t -f ${folder}/other`, {
        XDG_STATE_HOME: "/dev/null",
      });
      assert.equal(await unrecorded.code, 0);
      assert.match(unrecorded.text, /can't be resumed/);
      assert.equal((await client.offsets("t"))[0]!.lastStableOffset, 3);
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

Deno.test("tail --group doesn't commit what is still in the pipe", () =>
  withCluster({}, async ({ cluster: { addresses } }) => {
    await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
    await client.createTopic("t");
    await client.produce("t", Array.from({ length: 500 }, (_, index) => `${index}`));
    const { args, program } = launchOptions(undefined);
    const pipe = (flags: string, reader: string) => {
      const script = `"$@" cli --addr ${addresses} tail t --group g ${flags} | ${reader}`;
      const { status, stdout } = spawnSync("bash", [
        "-o",
        "pipefail",
        "-c",
        script,
        "-",
        program,
        ...args,
      ]);
      return [status, `${stdout}`.trim()];
    };
    assert.deepEqual(pipe("--no-follow", "{ read x; echo $x; }"), [141, "0"]);
    assert.deepEqual(pipe("-n 1", "{ read x; echo $x; }"), [0, "0"]);
    assert.deepEqual(pipe("--no-follow", "{ sleep 1; wc -l; }"), [0, "499"]);
    assert.deepEqual(pipe("--no-follow", "wc -l"), [3, "0"]);
  }, { nodes: 1 }));

Deno.test("The summary doesn't overwrite the rejects that are redirected with it", () =>
  inFolder((folder) =>
    withCluster({}, async ({ cluster: { addresses } }) => {
      await using client = await WalrusClient.connect(addresses, LONG_TIMEOUT);
      await client.createTopic("t");
      const { args, program } = launchOptions(undefined);
      const env = { ...Deno.env.toObject(), XDG_STATE_HOME: folder };
      for (const redirect of ["/dev/stdout > out", "/dev/stderr 2> out", "out > out 2>&1"]) {
        const script = `"$@" cli --addr ${addresses} put t --json - --rejects ${redirect}`;
        const input = 'no JSON\n{"text":"a"}\n';
        spawnSync("bash", ["-c", script, "-", program, ...args], { cwd: folder, env, input });
        const text = fs.readFileSync(`${folder}/out`, "utf8");
        assert.match(text, /^\{"run":"\w+","line":1,.*"text":"no JSON"\}$/m, redirect);
      }
    }, { nodes: 1 })
  ));
