/**
 * Combines each reader with each way to consume it and each ending, in
 * a real program on Node.js and on Deno (`programs/readers.js`).
 *
 * An entry is *lost* if the program has not processed it, and its reader won't deliver it again.
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { Walrus } from "../../mod.ts";
import { buildLibraryPackage } from "../../packaging/npm/mod.ts";
import { ROOT } from "../../packaging/tools.ts";
import { until } from "../cluster/load.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { blocksIn, Project } from "./project.ts";

const LIBRARIES = "rxjs@7.8.2 p-map@7.0.3";
const BLOCKS = blocksIn("docs/guides/iterators.md");
const RUNTIMES = { Node: "node", Deno: `${Deno.execPath()} run -q -A` } as const;
const IDS = Array.from({ length: 40 }, (_, id) => id);
/** For the ending `trim`: the reader is at the first offset, and the log starts at the second. */
const TRIMMED = { from: 10, to: 30 } as const;

const GROUP_READERS = ["tail", "batches"] as const;
const QUEUE_READERS = ["queue", "queue.batches"] as const;
const LOG_READERS = ["log.entries", "log.batches"] as const;
const WAYS = ["one at a time", "buffer", "Promise.all", "stream", "RxJS"] as const;
const ENDINGS = ["exception", "break", "close", "kill", "trim"] as const;

interface Case {
  readonly reader: string;
  readonly way: string;
  readonly ending: typeof ENDINGS[number];
  /** Whether the program omits `autoCommit` or `autoAccept`, and never commits. */
  readonly isNaive?: boolean;
}

/** A case, with the name of its topic, and of its group or queue. */
type NamedCase = Case & { readonly name: string };

interface Outcome {
  readonly title: string;
  readonly lost: number[];
  readonly warnings: string;
}

const project: Readonly<Project> = new Project(Deno.makeTempDirSync({ prefix: "walrus_readers_" }));

Deno.test.beforeAll(async () => {
  project.write("package.json", '{ "type": "module" }');
  project.write("readers.js", Deno.readTextFileSync(`${ROOT}tests/npm/programs/readers.js`));
  await buildLibraryPackage(project.folder);
  await project.run(
    `npm install --ignore-scripts --no-audit --prefer-offline ./*.tgz ${LIBRARIES}`,
  );
});
Deno.test.afterAll(() => Deno.remove(project.folder, { recursive: true }));

const isLog = ({ reader }: Case) => reader.startsWith("log.");
const isQueue = ({ reader }: Case) => reader.startsWith("queue");
const queuePathOf = ({ name }: NamedCase) => `/v1/topics/${name}/queues/${name}` as const;
const openLog = ({ name }: NamedCase) => Walrus.open({ dataDir: `${project.folder}/logs/${name}` });

async function prepare(client: WalrusClient, each: NamedCase): Promise<void> {
  const { ending, name } = each;
  if (isLog(each)) {
    await using log = await openLog(each);
    await log.batchAppendForTopic("t", IDS.map(String));
    return;
  }
  await client.createTopic(name);
  await client.produce(name, IDS.map(String));
  if (isQueue(each)) await client.queue(name, name).alterRetry({ backoffMs: 1 });
  if (ending !== "trim") return;
  if (isQueue(each)) await client.queue(name, name).seek(TRIMMED.from);
  else await client.commit(name, TRIMMED.from, { group: name });
  await client.http(`POST /v1/topics/${name}/trim`, { offset: TRIMMED.to });
}

/** Returns the entries that the next program would receive. */
async function remainingIdsOf(client: WalrusClient, each: NamedCase): Promise<number[]> {
  const { name } = each;
  if (isLog(each)) {
    await using log = await openLog(each);
    return IDS.slice(await log.topicReadOffset("t"));
  }
  if (!isQueue(each)) {
    const [offsets] = await client.offsets(name, { group: name });
    return IDS.slice(offsets!.committedOffset ?? 0);
  }
  const ids: number[] = [];
  await until(`queue ${name} is empty`, async () => {
    await client.queue(name, name, { follow: false }).each((job) => ids.push(Number(job.text())));
    const counts = await client.http<Record<string, number>>(`GET ${queuePathOf(each)}`);
    return counts.available === 0 && counts.acquired === 0 && counts.delayed === 0;
  });
  return ids;
}

/** Returns the entries whose deletion was reported. */
async function reportedIdsOf(
  client: WalrusClient,
  each: NamedCase & { warnings: string },
): Promise<number[]> {
  if (each.ending !== "trim") return [];
  const earlier = IDS.slice(0, TRIMMED.from);
  if (isQueue(each)) {
    const { lostTotal } = await client.http<{ lostTotal: number }>(`GET ${queuePathOf(each)}`);
    return earlier.concat(IDS.slice(TRIMMED.from, TRIMMED.from + lostTotal));
  }
  const [, first, last] = /Offsets (\d+) to (\d+) .* were deleted/.exec(each.warnings) ?? [];
  return earlier.concat(IDS.filter((id) => id >= Number(first) && id <= Number(last)));
}

/** Runs cases with the same ending in one process. */
async function run(runtime: string, cases: readonly Case[]): Promise<Outcome[]> {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address);
  const named = cases.map((each, index) => ({ ...each, name: `case${index}` }));
  await project.run("rm -rf logs");
  await Promise.all(named.map((each) => prepare(client, each)));
  await using program = project.start(
    `${runtime} readers.js ${node.address} '${JSON.stringify(named)}'`,
  );
  if (cases[0]!.ending === "kill") {
    const endingCount = () => program.output.split('"isEnding"').length - 1;
    await until("every consumer hangs", () => endingCount() === cases.length);
    Deno.kill(program.pid, "SIGKILL");
    await program.ended();
  } else assert.equal(await program.ended(), 0, program.output.slice(-2000));
  const lines = program.output.match(/^\{.*\}$/gm)!.map((line) => JSON.parse(line));
  return await Promise.all(named.map(async (each) => {
    const own = lines.filter(({ name }) => name === each.name);
    const title = `${each.reader}, ${each.way}`;
    const warnings = own.flatMap(({ warning }) => warning ?? []).join("\n");
    const hasEnded = own.some((line) => each.ending === "trim" ? line.hasEnded : line.isEnding);
    assert(hasEnded, `${title} has not reached its ending`);
    const safe = new Set([
      ...own.map(({ id }) => id),
      ...await remainingIdsOf(client, each),
      ...await reportedIdsOf(client, { ...each, warnings }),
    ]);
    return { title, warnings, lost: IDS.filter((id) => !safe.has(id)) };
  }));
}

/** All combinations in their documented spelling. The library deletes only committed entries. */
function documentedCases(ending: Case["ending"]): Case[] {
  const readers = [...GROUP_READERS, ...QUEUE_READERS, ...ending === "trim" ? [] : LOG_READERS];
  const loops = readers.flatMap((reader) => WAYS.map((way) => ({ reader, way, ending })));
  // A handler has no `break`.
  return ending === "break" ? loops : [...loops, { reader: "queue", way: "each", ending }];
}

/** Runs the guide's example that contains `marker`, on three orders. Returns its output. */
async function runExample(marker: string, setup: string): Promise<string> {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address);
  await client.createTopic("orders");
  await client.commit("orders", 0, { group: "billing" });
  await client.produce("orders", ["a", "b", "c"]);
  project.write(
    "example.js",
    `import { concatMap, defer, EMPTY, from, retry, timer } from "rxjs";
    import { ClientClosedError, WalrusClient } from "@walrus/walrus/client";
    const client = new WalrusClient("${node.address}");
    ${setup}
    ${BLOCKS.find(({ text }) => text.includes(marker))!.text}`,
  );
  await using program = project.start("node example.js");
  assert.equal(await program.ended(), 0, program.output);
  return program.output;
}

Deno.test("The guide's RxJS retry logs each error, and ends after close()", async () => {
  const setup = `let calls = 0;
    async function bill(message) {
      if (message.offset === 0 && ++calls === 2) await client.close();
      if (message.offset === 0) throw new Error("refused in call " + calls);
    }`;
  assert.match(await runExample("retry(", setup), /refused in call 1[^]*refused in call 2/);
});

Deno.test("The guide's race with a timeout loses no message, and gets no warning", async () => {
  const setup = `const loop = client.tail("orders", { group: "billing", autoCommit: true });
    function bill(message) {
      console.log(message.text());
      if (message.offset === 2) setTimeout(1200).then(() => client.produce("orders", "d"));
      if (message.offset === 3) client.close();
    }`;
  assert.equal(await runExample("Promise.race", setup), "a\nb\nc\nd\n");
});

for (const [name, runtime] of Object.entries(RUNTIMES)) {
  for (const ending of ENDINGS) {
    Deno.test(`No documented consumer loses an entry on ${name}: ${ending}`, async () => {
      const outcomes = await run(runtime, documentedCases(ending));
      assert.deepEqual(outcomes.filter(({ lost }) => lost.length > 0), []);
      assert.deepEqual(outcomes.filter(({ warnings }) => /auto[A-Z]|in order/.test(warnings)), []);
    });
  }

  Deno.test(`A consumer on ${name} that sets no option is refused, and loses nothing`, async () => {
    const cases = [...GROUP_READERS, ...QUEUE_READERS].flatMap((reader) =>
      [...WAYS, "bare pipeline", "p-map"].map((way): Case => (
        { reader, way, ending: "exception", isNaive: true }
      ))
    );
    for (const { lost, title, warnings } of await run(runtime, cases)) {
      assert.deepEqual(lost, [], title);
      assert.match(warnings, /To iterate over this loop, set auto(Commit|Accept)/, title);
    }
  });

  Deno.test(`A consumer on ${name} that commits out of order gets a warning`, async () => {
    const [outcome] = await run(runtime, [{
      reader: "tail",
      way: "RxJS out of order",
      ending: "kill",
    }]);
    assert.match(outcome!.warnings, /Commit in order/);
    // This also shows that the test can see a loss.
    assert(outcome!.lost.length > 0);
  });
}
