import assert from "node:assert/strict";
import * as fs from "node:fs";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { encodeLines, readProgress } from "./progress_file.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { withCli } from "../../tests/helpers/cli_run.ts";
import { partitionOfKey } from "../../wire/mod.ts";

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

Deno.test("An unfinished load refuses other input and a re-created topic", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t", { partitions: 2 });
    assert.match((await cli("put t/2", "a\nb\n")).error, /Stopped at line 1.*Nothing was stored/s);
    const rows = Array.from({ length: 9 }, (_, at) => ({ key: `k${at % 4}`, text: `${at}` }));
    const broken = linesOf(rows.with(1, Object.assign({}, rows[1], FAR_FUTURE)));
    assert.match((await cli("put t --json --resume", broken)).error, /No load into t is recorded/);
    assert.match((await cli("put t --json", broken)).error, /Stopped at line 2.*later lines/s);
    const before = await stored(client, "t");
    const ahead = before.find(({ text }) => Number(text) > 1)!.key!;
    const cases: [string, string, RegExp][] = [
      [" --resume", linesOf(rows.slice(0, 5)), /The input has 5 lines/],
      [" --resume", linesOf(rows.toSpliced(3, 0, rows[0]!)), /Lines 3 to \d of the input differ/],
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
    assert.match((await cli("put t --json", linesOf(rows))).error, /created again/);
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

Deno.test("put --progress starts, continues, does nothing, or refuses", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    fs.symlinkSync(`${progress}.target`, progress);
    const runs: [input: string, expected: RegExp, flags?: string][] = [
      ["a\n", /Nothing was stored. Can't write/, " --progress /dev/null/progress"],
      ["a\nb", /^OK 2/],
      ["a\nb", /^OK 0.*already finished/s],
      ["a\nbc\nd\n", /^OK 2.*ended within line 2/s],
      ["a\nbc\nd\ne\n", /^OK 1/],
      ["x\nbc\nd\ne\n", /finished load.*another progress file/s],
      ["a\nbc\nd\ne\n", /other flags/, " -k key"],
    ];
    for (const [input, expected, flags = ""] of runs) {
      const { error, out } = await cli(`put t${flags}`, input);
      assert.match(out + error, expected);
    }
    const texts = (await stored(client, "t")).map(({ text }) => text);
    assert.deepEqual(texts, ["a", "b", "bc", "d", "e"]);
    fs.writeFileSync(`${progress}.target`, new Uint8Array(100));
    assert.match((await cli("put t", "a\n")).error, /is damaged.*--restart/s);
  }));

Deno.test("A load of 0.8.0 continues, unless it has sent later lines", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    const { topicId } = await client.http<{ topicId: string }>("POST /v1/topics/t/producers");
    const check = { lastLine: 1, checksum: crc32("a"), exempt: null };
    const common = { version: 1, topicId, input: "-", flags: "", line: 1, check, boot: null };
    for (const [doneLine, expected] of [[2, /load of 0.8.0/], [1, /^OK 1/]] as const) {
      const partitions = [{ partition: 0, doneLine, endOffset: 1, unconfirmed: null }];
      fs.writeFileSync(progress, `${JSON.stringify({ ...common, partitions })}\n`);
      const { error, out } = await cli("put t", "a\nb\n");
      assert.match(out + error, expected);
    }
  }));

Deno.test("Rejects are private, and listed once after a kill that precedes their record", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    const rejects = `${progress}.rejects`;
    const put = () => cli(`put t -K : --rejects ${rejects}`, "a\nb\n");
    assert.match((await put()).error, /Nothing was stored, and 2 lines rejected/);
    const whole = fs.readFileSync(rejects, "utf8");
    assert.equal(fs.statSync(rejects).mode & 0o777, 0o600);
    const killed = { ...readProgress(progress), version: 2, line: 0, isEnded: false };
    fs.writeFileSync(progress, `${JSON.stringify({ ...killed, rejectedCount: 0 })}\n`);
    fs.writeFileSync(rejects, whole.slice(0, -5));
    await cli(`put t -K : --rejects ${rejects} --progress ${progress}.other`, "other\n");
    assert.match((await put()).error, /2 lines rejected/);
    const entries = fs.readFileSync(rejects, "utf8").trim().split("\n");
    assert.deepEqual(entries.map((each) => JSON.parse(each).text), ["a", "other", "b"]);
  }));

Deno.test("put --progress overwrites neither the input nor a special file", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    fs.writeFileSync(`${progress}.tmp`, "a\n");
    assert.equal((await cli(`put t --file ${progress}.tmp --progress ${progress}`)).out, "OK 1\n");
    fs.rmSync(progress);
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
    const input = linesOf(["?", { text: "a" }, '{"text":"b","partition":7}']);
    for (const flag of ["--restart", "--resume"]) {
      const { error } = await cli(`put t --json --rejects ${progress}.rejects ${flag}`, input);
      assert.match(error, /Lines 1 to 2 are stored or rejected/);
    }
  }));

Deno.test("A copy of a compacted topic that has grown needs the same growth", () =>
  withCli(async ({ cli, client }) => {
    const keys = [..."abcdefgh"];
    const settings = { "cleanup.policy": "compact" };
    await client.createTopic("flat", { partitions: 4, settings });
    for (const topic of ["source", "grown"]) {
      await client.createTopic(topic, { settings });
      if (topic === "source") {
        await client.produceMany(topic, keys.map((key) => ({ key, value: "old" })));
      }
      await client.alterTopic(topic, { partitions: 4 });
    }
    await cli("put source -K :", keys.map((key) => `${key}:new\n`).join(""));
    const { out } = await cli("tail source --no-follow --json");
    assert.match((await cli("put flat --json --restart", out)).error, /If the source has grown/);
    assert.equal((await cli("put grown --json --restart", out)).code, 0);
    for (const key of keys) assert.equal((await client.lookup("grown", key))?.text(), "new");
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

Deno.test("A load passes a rejected long line in each later run, also without --rejects", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    for (const flags of [` --rejects ${progress}.rejects`, "", ""]) {
      assert.equal((await cli(`put t${flags}`, `${"x".repeat(17e6)}\na\n`)).code, 0);
    }
  }));

Deno.test("A corrected line doesn't follow later lines of its key after the topic has grown", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t", { partitions: 2 });
    const rows = Array.from({ length: 9 }, (_, at) => ({ key: `k${at}`, text: `${at}` }));
    await cli("put t --json", linesOf([{ ...rows[0]!, ...FAR_FUTURE }, ...rows.slice(1)]));
    await client.alterTopic("t", { partitions: 11 });
    for (const { key } of await stored(client, "t")) {
      const { error } = await cli("put t --json", linesOf(rows.with(0, { key: key!, text: "0" })));
      assert.match(error, /after later lines of its key/);
    }
    assert.match((await cli("put t --json", linesOf(rows))).out, /"ok":true/);
  }));

/** Returns keys that have these partitions in a topic of two and of three partitions. */
function keysAt(ofTwo: number, ofThree: number): string[] {
  return Array.from({ length: 100 }, (_, at) => `k${at}`).filter((key) =>
    partitionOfKey(Buffer.from(key), 2) === ofTwo && partitionOfKey(Buffer.from(key), 3) === ofThree
  );
}

Deno.test("A corrected line doesn't follow a later line of its key that a second run has stored", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t", { partitions: 2 });
    const keys = [keysAt(0, 0)[0]!, keysAt(0, 2)[0]!, keysAt(1, 1)[0]!];
    const rows = keys.map((key, at) => ({ key, text: `${at}` }));
    const broken = linesOf([{ ...rows[0]!, ...FAR_FUTURE }, ...rows.slice(1)]);
    await cli("put t --json", broken);
    await client.alterTopic("t", { partitions: 3 });
    assert.match((await cli("put t --json", broken)).error, /Stopped at line 1/);
    const stopped = fs.readFileSync(progress, "utf8");
    const { error } = await cli(
      "put t --json",
      linesOf(rows.with(0, { key: keys[1]!, text: "0" })),
    );
    assert.match(error, /after later lines of its key/);
    // So a kill during the refused run can't make the next one accept the correction.
    assert.equal(fs.readFileSync(progress, "utf8"), stopped);
  }));

Deno.test("An unchanged line is stored after its key has moved to a partition that is ahead", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t", { partitions: 2, settings: { "max.message.bytes": 2000 } });
    const [key, ahead] = [keysAt(0, 1)[0]!, keysAt(1, 1)[0]!];
    const rows = [{ key, text: "0" }, { key, text: "1".padEnd(3000) }, { key: ahead, text: "2" }];
    await cli("put t --json", linesOf([{ ...rows[0]!, ...FAR_FUTURE }, ...rows.slice(1)]));
    await client.alterTopic("t", { partitions: 3 });
    assert.match((await cli("put t --json", linesOf(rows))).error, /Stopped at line 2/);
    await client.alterTopic("t", { settings: { "max.message.bytes": 10_000 } });
    assert.equal((await cli("put t --json", linesOf(rows))).error, "");
    assert.deepEqual(byKey(await stored(client, "t")), byKey(rows));
  }));

Deno.test("put names --resend if the node rejects a line that it may have stored", () =>
  withCli(async ({ cli, client, progress }) => {
    await client.createTopic("t");
    const input = linesOf([{ text: "a" }, { text: "b", ...FAR_FUTURE }]);
    await cli("put t --json", input);
    const stopped = readProgress(progress)!;
    const batch = { producerId: "1", producerEpoch: 0, baseSequence: 0, counts: [1] };
    const unconfirmed = { ...batch, lines: encodeLines([2]), sinceMs: Date.now() };
    const check = { lastLine: 2, checksum: crc32(input.trim()), exempt: null };
    // The log starts after this offset, as it does after retention.
    const partitions = [{ ...stopped.partitions[0], endOffset: -1, unconfirmed }];
    fs.writeFileSync(
      progress,
      `${JSON.stringify({ ...stopped, version: 2, check, partitions })}\n`,
    );
    const put = `put t --json --rejects ${progress}.rejects`;
    assert.match((await cli(put, input)).error, /Stopped at line 2.*add --resend/s);
    assert.match((await cli(`${put} --resend`, input)).out, /"rejected":1/);
  }));
