import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { gzipSync } from "node:zlib";
import fc from "fast-check";
import type { WalrusClient } from "../../client/mod.ts";
import { withCli } from "../../tests/helpers/cli_run.ts";

const all = (client: WalrusClient, topic: string) =>
  Array.fromAsync(client.tail(topic, { follow: false }));
const pairs = async (client: WalrusClient, topic: string) =>
  (await all(client, topic)).map((each) => [each.keyText(), each.text()]);
const jsonLines = (rows: unknown[]) => rows.map((row) => `${JSON.stringify(row)}\n`).join("");

Deno.test("Any messages are equal after tail --json and put --json", () =>
  withCli(async ({ cli, client }) => {
    const bytes = fc.option(fc.oneof(fc.uint8Array(), fc.string({ unit: "binary" })));
    const message = fc.record({
      key: bytes,
      value: bytes,
      headers: fc.array(fc.record({ name: fc.string({ unit: "binary" }), value: bytes }), {
        maxLength: 3,
      }),
      timestampMs: fc.integer({ min: 0, max: 1.7e12 }),
    });
    const placed = fc.array(fc.tuple(fc.nat(2), message), {
      minLength: 1,
      maxLength: 60,
      size: "max",
    });
    let run = 0;
    await fc.assert(
      fc.asyncProperty(
        placed,
        fc.constantFrom("", " -z gzip", " -z zstd"),
        async (messages, codec) => {
          const [source, copy] = [`source${run}`, `copy${run++}`];
          for (const topic of [source, copy]) await client.createTopic(topic, { partitions: 3 });
          await Promise.all(
            messages.map(([partition, each]) => client.produce(`${source}/${partition}`, each)),
          );
          const { code, out } = await cli(`tail ${source} --no-follow --json`);
          assert.deepEqual(
            [code, (await cli(`put ${copy} --json --restart${codec}`, out)).code],
            [0, 0],
          );
          for (const partition of [0, 1, 2]) {
            assert.deepEqual(
              await all(client, `${copy}/${partition}`),
              await all(client, `${source}/${partition}`),
            );
          }
        },
      ),
      { numRuns: 12 },
    );
  }));

Deno.test("put --json stops at what it doesn't understand, and names the line, field and value", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t");
    const cases: [string, RegExp][] = [
      ['{"key":1003,"text":"x"}', /"key" has the value 1003/],
      ['{"text":"x","stars":5}', /unknown field "stars", with the value 5/],
      ['{"text":"x","timestamp_ms":"now"}', /"timestamp_ms" has the value "now"/],
      ['{"text":"x","headers":[{"name":"a","value":"b"}]}', /unknown field "value"/],
      ['{"text":"x","headers":[{"name":"a"}]}', /"headers" has the value/],
      ['{"text":"x","base64":"eA=="}', /only one of/],
      ['{"base64":"%"}', /"base64" has the value "%"/],
      ['{"text":"\\ud83d"}', /lone surrogate/],
      ['{"text":"M\xfcller"}', /not valid UTF-8/],
      ['{"text":"x","partition":1}', /"partition" has the value 1, .* --repartition/],
      ["{}", /"text" or "base64" is missing/],
      ["[]", /expected an object/],
      ["plain", /is not JSON/],
    ];
    for (const [line, expected] of cases) {
      const input = Buffer.from(`{"text":"ok"}\n\n${line}\n{"text":"late"}\n`, "latin1");
      const { code, error, out } = await cli("put t --json --restart", input);
      assert.deepEqual([code, out, error.includes("Lines 1 to 2 are stored")], [1, "", true], line);
      assert.match(error, /Stopped at line 3: /);
      assert.match(error, expected);
    }
    assert.deepEqual(await pairs(client, "t"), cases.map(() => [null, "ok"]));
  }));

Deno.test("put takes keys, headers, tombstones and delimiters as its flags say", () =>
  withCli(async ({ cli, client, progress }) => {
    const cases: [string, string, unknown[]][] = [
      ["", "\ufeffa\r\n\r\nb\rc", [[null, "a"], [null, ""], [null, "b\rc"]]],
      [" --delimiter \\n", "\ufeffa\r\n\0", [[null, "\ufeffa\r"], [null, "\0"]]],
      [" --null", "a\n\0b", [[null, "a\n"], [null, "b"]]],
      [" --whole -k k", "a\r\n\0", [["k", "a\r\n\0"]]],
      [" -K :: -k none -Z", "a::1::2\nb::\n::3\n4", [
        ["a", "1::2"],
        ["b", null],
        ["", "3"],
        ["none", "4"],
      ]],
      [" --key-field .a.id", '{"a":{"id":9007199254740993}}', [[
        "9007199254740993",
        '{"a":{"id":9007199254740993}}',
      ]]],
      [" --json -k k --repartition", '{"key":"own","text":"a","partition":9}\n{"text":null}', [
        ["own", "a"],
        ["k", null],
      ]],
    ];
    for (const [index, [flags, input, expected]] of cases.entries()) {
      await client.createTopic(`t${index}`);
      rmSync(progress, { force: true });
      const { code, error } = await cli(`put t${index}${flags}`, input);
      assert.equal(code, 0, error);
      assert.deepEqual(await pairs(client, `t${index}`), expected, flags);
    }
    await cli(
      "put t0 --json --restart -H b=2",
      '{"text":"","timestamp_ms":-1,"headers":[{"name":"a","text":"1"}]}',
    );
    const last = (await all(client, "t0")).at(-1)!;
    assert.deepEqual([last.header("a"), last.header("b"), last.timestampMs], ["1", "2", null]);
    assert.equal((await cli("put t0 -k gone -Z")).code, 0);
    assert.deepEqual((await pairs(client, "t0")).at(-1), ["gone", null]);
  }));

Deno.test("put refuses input that it can't store exactly, and stores nothing", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t");
    const cases: [string, string | Uint8Array | undefined, RegExp][] = [
      ["put t", gzipSync("a\nb\n"), /Nothing was stored: byte \d+ of the input is zero/],
      ["put t", Buffer.from("\ufeffa\nb\n", "utf16le"), /UTF-16/],
      ["put t", new Uint8Array(17 << 20).fill(97), /line 1: The line exceeds the limit/],
      ["put t", "a\rb\r", /has CR, but no LF/],
      ["put t --key-field id --rejects /dev/null", '\n[\n{"id":1}\n]\n', /like one document/],
      ["put t -f other", "a", /Expected one file/],
      ["put t -K :", "a", /key separator ":" is missing/],
      ["put t --key-field id", '{"id":{}}', /"id" has the value \{\}/],
      ["put t x -k M\ufffdller", undefined, /not valid UTF-8/],
      ["put t M\ufffdller", undefined, /not valid UTF-8/],
    ];
    for (const [words, input, expected] of cases) {
      const { code, error } = await cli(words, input);
      assert.notEqual(code, 0, words);
      assert.match(error, expected);
    }
    assert.deepEqual(await all(client, "t"), []);
  }));

Deno.test("put --json refuses a repeated field, and tail fails if it can't test a message", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t");
    const header = '{"text":"a","headers":[{"name":"h","text":"1","text":"2"}]}';
    for (const line of ['{"text":"a","text":"b"}', header]) {
      assert.match((await cli("put t --json", `${line}\n`)).error, /line 1: the line repeats/);
    }
    const large = JSON.stringify({ id: 7, points: Array(100_001).fill(0) });
    assert.equal((await cli("put t --json", jsonLines([{ text: large }]))).code, 0);
    const { code, error } = await cli("tail t --field id=7 --count-only");
    assert.deepEqual([code, error], [1, "1 messages are too large for --field.\n"]);
  }));

Deno.test("With a key separator, a blank line doesn't delete the default key", () =>
  withCli(async ({ cli, client }) => {
    await client.createTopic("t");
    await cli("put t -K : --key k --tombstone", "a\n\n");
    assert.deepEqual(await pairs(client, "t"), [["k", "a"]]);
  }));
