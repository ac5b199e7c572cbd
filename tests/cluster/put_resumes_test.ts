/** Repeats `walrus cli put` through a connection that is cut, until it succeeds. */

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import type { Output } from "../../cli/common/mod.ts";
import { put, type PutOptions } from "../../cli/messages/put.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { withCli } from "../helpers/cli_run.ts";
import { fake } from "../helpers/fake.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { testSeeds } from "../helpers/world/mod.ts";
import { SeededRandom } from "../sim/world/mod.ts";
import { partitionOfKey, TOMBSTONE_COPY_HEADER } from "../../wire/mod.ts";
import { until } from "./mod.ts";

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
        const timeout = runs < 5 ? "300ms" : "60s";
        const { code, error } = await cli("put t --json", linesOf(input), {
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
          assert.match((await cli("put t --json", linesOf(edited))).error, /differ/);
          assert.equal((await stored(client, "t")).length, before);
        }
        input[at] = random.pick([rows[at]!, ""]);
      }
      const expected = input.filter((row) => typeof row !== "string");
      assert.deepEqual(byKey(await stored(client, "t")), byKey(expected));
    }));
}

const textAt = (path: string) => fs.existsSync(path) ? fs.readFileSync(path, "utf8") : "";

/** A registry whose schema refuses the values that start with `refused`. */
function fakeSchemas(rule: { refused: string }) {
  const text = JSON.stringify({ id: 1, schemaType: "JSON", schema: "{}" });
  const convert = ({ bytes, lengths }: { bytes: string; lengths: readonly number[] }) => {
    let at = 0;
    const all = Buffer.from(bytes, "base64");
    return Promise.resolve(lengths.map((length) => {
      const value = all.subarray(at, at + length);
      at += length;
      return `${value}`.startsWith(rule.refused) ? { error: "refused" } : value.toBase64();
    }));
  };
  const http = () => Promise.resolve({ status: 200, text });
  return { openSchemas: () => Promise.resolve({ url: "", http, convert }) };
}

Deno.test("A signal rejects no line that waits for its schema", async () => {
  const [stop, response] = [new AbortController(), Promise.withResolvers<void>()];
  const schemas = await fakeSchemas({ refused: "none" }).openSchemas();
  const convert: typeof schemas.convert = (request) => {
    stop.abort();
    return response.promise.then(() => schemas.convert(request));
  };
  await withCli(async ({ client, progress }) => {
    await client.createTopic("t");
    const flags = { progress, rejects: `${progress}.rejects`, valueSchema: "latest" };
    const input = { chunks: ReadableStream.from([Buffer.from("1\n")]), sizeBytes: 2 };
    const deps = fake<PutOptions["deps"]>({ output: fake<Output>({ isErrorTerminal: false }) });
    const options = { deps, flags, input, inputName: "input", isSingle: false, name: "t" };
    const loading = put(client, { ...options, signal: stop.signal });
    await assert.rejects(loading.finally(response.resolve), /Stopped at line 1: Interrupted/);
    assert.equal(textAt(flags.rejects), "");
  }, { openSchemas: () => Promise.resolve({ ...schemas, convert }) });
});

for (const seed of testSeeds(8)) {
  const rule = { refused: "none" };
  Deno.test(`Each line is stored once or rejected once, whatever changes between runs (seed ${seed})`, () =>
    withCli(async ({ cli, client, progress }) => {
      const random = new SeededRandom(seed);
      const kind = random.pick(["plain", "grown", "mirrored"]);
      const partitions = random.pick([2, 5]);
      const rejects = `${progress}.rejects`;
      const flags = `put t --json${random.chance(0.5) ? " --value-schema latest" : ""} --rejects`;
      const later = { name: "walrus-deliver-after", text: `${Date.now() + 10 * 86_400_000}` };
      const rows = Array.from({ length: 4000 }, (_, index) => ({
        key: `k${random.below(300)}`,
        text: random.chance(0.1)
          ? null
          : `${random.below(100)} `.padEnd(random.chance(0.001) ? 60_000 : 400),
        headers: [{ name: "line", text: `${index + 1}` }, ...random.chance(0.01) ? [later] : []],
      }));
      const input = linesOf(rows.map((row) => random.chance(0.005) ? "no JSON" : row as Row));
      if (kind === "mirrored") {
        await using source = await startTestNode();
        const sourceCli = { address: source.address, timeout: "60s" };
        await cli(`topics create t --partitions ${partitions}`, undefined, sourceCli);
        assert.equal((await cli(`mirror start --from ${source.address}`)).code, 0);
        await until("t is mirrored", () => client.offsets("t").then(() => true, () => false));
        const { code, error } = await cli(`${flags} ${rejects}`, input);
        assert.deepEqual([code, /Stopped at line .*mirror/.test(error)], [1, true], error);
        assert.doesNotMatch(textAt(rejects), /mirror/);
        const promotion = await cli("mirror promote --all --yes");
        assert.equal(promotion.code, 0, promotion.error);
      } else if (kind === "grown") {
        const settings = { "cleanup.policy": "compact", "min.compaction.lag.ms": 1e9 };
        await client.createTopic("t", { settings });
        await client.alterTopic("t", { partitions });
      } else await client.createTopic("t", { partitions });

      for (let runs = 0, mayChangeSchema = true;; runs++) {
        assert(runs < 12, "the load makes progress");
        const isCalm = runs >= 6;
        const settings = {
          "max.message.bytes": random.pick([50_000, 1_000_000]),
          "retention.ms": random.pick([7, 30]) * 86_400_000,
        };
        await client.alterTopic("t", { settings });
        rule.refused = mayChangeSchema ? `${random.below(100)} ` : "none";
        const fullDisk = isCalm ? "none" : random.pick(["none", "none", "rejects", "progress"]);
        if (fullDisk === "progress") fs.symlinkSync("/dev/full", `${progress}.walrus-tmp`);
        let atKill: string[] | null = null;
        const cut = {
          bytesLeft: isCalm ? Infinity : 300 + random.below(1_200_000),
          onCut: () => atKill = [progress, rejects].map(textAt),
        };
        using cutter = await startCutter(client.address!, cut);
        const { code, error } = await cli(
          `${flags} ${fullDisk === "rejects" ? "/dev/full" : rejects}`,
          input,
          { address: cutter.address, timeout: isCalm ? "60s" : "300ms" },
        );
        fs.rmSync(`${progress}.walrus-tmp`, { force: true });
        assert.doesNotMatch(error, /internal error/);
        if (atKill !== null && (code === 0 || random.chance(0.7))) {
          fs.writeFileSync(progress, atKill[0]);
          fs.writeFileSync(rejects, atKill[1]);
        } else if (code === 0) break;
        else if (/is invalid now/.test(error)) mayChangeSchema = false;
        else assert(!isCalm, error);
      }

      const all = await Array.fromAsync(client.tail("t", { follow: false }));
      const [copies, messages] = [true, false].map((isCopy) =>
        all.filter(({ headers }) =>
          isCopy === headers.some(({ name }) => name === TOMBSTONE_COPY_HEADER)
        )
      );
      const lineOf = (message: typeof all[number]) => Number(message.header("line"));
      const rejected = textAt(rejects).split("\n").slice(0, -1).map((each) =>
        JSON.parse(each).line
      );
      assert.deepEqual(
        [...messages!.map(lineOf), ...rejected].sort((a, b) => a - b),
        rows.map((_, index) => index + 1),
      );
      const copied = new Set(copies!.map((each) => each.keyText()));
      for (const message of kind === "grown" ? messages! : []) {
        const isMoved = message.value === null && partitionOfKey(message.key!, partitions) !== 0;
        if (isMoved) assert(copied.has(message.keyText()), `no copy of line ${lineOf(message)}`);
      }
    }, fakeSchemas(rule)));
}
