import assert from "node:assert/strict";
import * as fs from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { dirname } from "node:path";
import type { WalrusClient } from "../../client/mod.ts";
import { withCli } from "../../tests/helpers/cli_run.ts";
import { testSeeds } from "../../tests/helpers/world/mod.ts";
import { SeededRandom } from "../../tests/sim/world/mod.ts";

interface Row {
  key?: string;
  text: string;
  timestamp_ms?: number;
}

const FAR_FUTURE = { timestamp_ms: 99_999_999_999_999 };
const linesOf = (rows: readonly (Row | string)[]) =>
  rows.map((row) => `${typeof row === "string" ? row : JSON.stringify(row)}\n`).join("");
const byKey = (rows: readonly Row[]) =>
  Object.groupBy(rows.map(({ key, text }) => [key, parseInt(text)]), ([key]) => `${key}`);

async function stored(client: WalrusClient, topic: string): Promise<Row[]> {
  const messages = await Array.fromAsync(client.tail(topic, { follow: false }));
  return messages.map((each) => ({ key: each.keyText()!, text: each.text()! }));
}

/** Forwards `bytesLeft` bytes to the node. Then it calls `onCut`, and nothing gets through. */
async function startCutter(target: string, cut: { bytesLeft: number; onCut: () => void }) {
  const sockets: Socket[] = [];
  const server = createServer((client) => {
    if (cut.bytesLeft <= 0) return client.destroy();
    const node = connect(Number(target.split(":")[1]), "127.0.0.1");
    sockets.push(client.on("error", () => {}), node.on("error", () => {}));
    client.on("close", () => node.end());
    node.on("data", (bytes) => cut.bytesLeft > 0 && client.write(bytes));
    client.on("data", (bytes) => {
      if (cut.bytesLeft <= 0) return client.destroy();
      node.write(bytes);
      cut.bytesLeft -= bytes.length;
      if (cut.bytesLeft <= 0) cut.onCut();
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.dispose]() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

for (const seed of testSeeds(8)) {
  Deno.test(`A load is exact or refused after kills, lost responses and edits (seed ${seed})`, () =>
    withCli(async ({ cli, client, progress }) => {
      const random = new SeededRandom(seed);
      await client.createTopic("t", { partitions: random.pick([1, 2, 5]) });
      const padding = " ".repeat(random.pick([0, 300, 3000]));
      const rows: Row[] = Array.from(
        { length: padding === "" ? 20_000 : 3_000_000 / padding.length },
        (_, index) => ({ key: `k${random.below(20)}`, text: `${index}${padding}` }),
      );
      const input: (Row | string)[] = [...rows];
      for (let left = random.below(3); left > 0; left--) {
        const at = random.below(rows.length);
        input[at] = random.pick(["{", { ...rows[at]!, ...FAR_FUTURE }]);
      }
      for (let runs = 0;; runs++) {
        assert(runs < 40, "the load makes progress");
        let atKill: string | null = null;
        const cut = {
          bytesLeft: runs < 5 ? 300 + random.below(random.pick([500, 1_500_000])) : Infinity,
          onCut: () => atKill = fs.existsSync(progress) ? fs.readFileSync(progress, "utf8") : "",
        };
        using cutter = await startCutter(client.address!, cut);
        const hasProgress = fs.statSync(progress, { throwIfNoEntry: false })?.size;
        const command = `put t --json${hasProgress ? " --resume" : ""}`;
        const timeout = runs < 5 ? "300ms" : "60s";
        const { code, error } = await cli(command, linesOf(input), {
          address: cutter.address,
          timeout,
        });
        if (atKill !== null && (code === 0 || random.chance(0.7))) {
          // The process has died at the cut, perhaps long ago, and within a record.
          const aged = (atKill as string).replaceAll(/"sinceMs":\d+/g, '"sinceMs":0');
          fs.writeFileSync(progress, random.pick([atKill, aged, aged && `${aged}{"line":9`]));
          continue;
        }
        if (code === 0) break;
        const at = Number(/Stopped at line (\d+): (timestamp|"\{")/.exec(error)?.[1]) - 1;
        if (Number.isNaN(at) || /is unknown/.test(error)) {
          assert(runs < 5, error);
          continue;
        }
        if (at > 0) {
          const before = (await stored(client, "t")).length;
          const edited = input.with(random.below(at), '{"key":"k","text":"-1"}').with(
            at,
            rows[at]!,
          );
          assert.match((await cli("put t --json --resume", linesOf(edited))).error, /differ/);
          assert.equal((await stored(client, "t")).length, before);
        }
        input[at] = random.pick([rows[at]!, ""]);
      }
      const expected = input.filter((row) => typeof row !== "string");
      assert.deepEqual(byKey(await stored(client, "t")), byKey(expected));
      assert(!fs.existsSync(progress));
    }));
}

Deno.test("An unfinished load asks for --resume, and refuses other input and a re-created topic", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t", { partitions: 2 });
    const rows = Array.from({ length: 9 }, (_, at) => ({ key: `k${at % 4}`, text: `${at}` }));
    const broken = linesOf(rows.with(1, Object.assign({}, rows[1], FAR_FUTURE)));
    assert.match((await cli("put t --json --resume", broken)).error, /No load into t is left/);
    assert.match((await cli("put t --json", broken)).error, /Stopped at line 2.*later lines/s);
    const before = await stored(client, "t");
    const ahead = before.find(({ text }) => Number(text) > 1)!.key!;
    const cases: [string, string, RegExp][] = [
      ["", linesOf(rows), /is unfinished.*--resume.*--restart/s],
      [" --resume", linesOf(rows.slice(0, 5)), /The input has 5 lines/],
      [" --resume", linesOf(rows.toSpliced(3, 0, rows[0]!)), /Lines 3 to 9 of the input differ/],
      [
        " --resume",
        linesOf(rows.with(1, { key: ahead, text: "1" })),
        /after later lines of its key/,
      ],
      [" --resume -H a=b", linesOf(rows), /other flags/],
      [" --resume 1", linesOf(rows), /takes no value/],
    ];
    for (const [flags, input, expected] of cases) {
      assert.match((await cli(`put t --json${flags}`, input)).error, expected);
      assert.deepEqual(await stored(client, "t"), before);
    }
    const stopped = fs.readFileSync(progress, "utf8");
    fs.writeFileSync(progress, stopped.replace('"boot":null', '"boot":"earlier"'));
    assert.match(
      (await cli("put t --json --resume", linesOf(rows))).error,
      /has restarted.*--resend/s,
    );
    assert.equal((await cli("put t --json --resend", linesOf(rows))).code, 0);
    assert.deepEqual(byKey(await stored(client, "t")), byKey(rows));
    fs.writeFileSync(progress, stopped);
    await client.deleteTopic("t");
    await client.createTopic("t", { partitions: 2 });
    assert.match((await cli("put t --json --resume", linesOf(rows))).error, /created again/);
    assert.match((await cli("put t --json --restart", linesOf(rows))).out, /"count":9/);
  }));

Deno.test("put --rejects saves the lines that it or the node can't store, and goes on", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t", { partitions: 2, settings: { "max.message.bytes": 2000 } });
    const lines = ['{"id":1,"at":"2027-01-01T00:00+01"}', "Traceback", '{"id":2,"at":1700000000}']
      .concat(`{"id":3,"at":1e12,"a":"${"x".repeat(3000)}"}`, '{"id":3,"at":1e12}');
    const flags = `--key-field id --timestamp-field .at --rejects ${progress}.rejects`;
    const { code, out } = await cli(`put t ${flags}`, linesOf(lines));
    assert.deepEqual([code, /^OK 2.*and 3 rejected/.test(out)], [0, true], out);
    const rejects = fs.readFileSync(`${progress}.rejects`, "utf8").trim().split("\n");
    assert.deepEqual(rejects.map((each) => JSON.parse(each).text), lines.slice(1, 4));
    const messages = await Array.fromAsync(client.tail("t", { follow: false }));
    assert.deepEqual(messages.map((each) => each.timestampMs).sort(), [
      1e12,
      Date.UTC(2026, 11, 31, 23),
    ]);
  }));

Deno.test("A load without a progress file runs, and says so", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t");
    const { error, out } = await cli("put t --progress /dev/null/progress", "a\n");
    assert.deepEqual([out, /can't be resumed/.test(error)], ["OK 1\n", true]);
  }));

Deno.test("put --progress overwrites neither the input nor a special file", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    fs.symlinkSync("/dev/null", progress);
    for (const path of [`${dirname(progress)}/input`, progress]) {
      const { error } = await cli(`put t --restart --progress ${path}`, "a\n");
      assert.match(error, /must be a regular file, and not the input/);
    }
  }));

Deno.test("put --rejects is neither the input, under any name, nor the progress file", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    await cli("put t", "a\n");
    fs.linkSync(`${dirname(progress)}/input`, `${progress}.link`);
    for (const path of [`${progress}.link`, progress]) {
      const { error } = await cli(`put t --rejects ${path}`, "a\n");
      assert.match(error, /must not be the input or the progress file/);
    }
  }));

Deno.test("A resumed load doesn't call the rejected lines of an earlier run stored", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    const input = linesOf(["{", { text: "a" }, '{"text":"b","partition":7}']);
    for (const flag of ["--restart", "--resume"]) {
      const { error } = await cli(`put t --json --rejects ${progress}.rejects ${flag}`, input);
      assert.match(error, /Lines 1 to 2 are stored, or saved in/);
    }
  }));

Deno.test("An export is in partition order, and an import asks before it splits keys", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("source", { partitions: 40 });
    await client.createTopic("t", { partitions: 50 });
    const values = Array.from(
      { length: 3000 },
      (_, at) => ({ key: `${at}`, value: " ".repeat(at) }),
    );
    await client.produceMany("source", values);
    const { out } = await cli("tail source --no-follow --json");
    const places = out.trim().split("\n").map((line) => JSON.parse(line)).map((each) =>
      1e6 * each.partition + each.offset
    );
    assert.deepEqual([places.length, places], [3000, places.toSorted((a, b) => a - b)]);
    for (const input of [out, out.replaceAll('"partition_count":40,', "")]) {
      const { error } = await cli("put t --json --restart", input);
      assert.match(error, /--repartition .* --keep-partitions/);
    }
    assert.match((await cli("put t --json --restart --keep-partitions", out)).out, /"count":3000/);
  }));
