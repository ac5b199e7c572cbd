/**
 * Measures what a Node.js application does: our client beside KafkaJS, NATS JetStream and BullMQ.
 * All have default options, and take turns. Needs Node.js, Redis, and NATS 2.10 or later.
 *
 *     deno task benchmarks application [--rounds 3] [--seconds 10] [--only REGEX] [--dir DIRECTORY]
 *                                      [--other COMMIT]
 *
 * `--other` adds another version of Walrus, with its own client.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { runProgram, startServer } from "../../tests/processes.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { rounded } from "../peers/comparison.ts";
import { table } from "../peers/report.ts";
import { median } from "../peers/wire/median.ts";
import { redis, type ServerKind, walrus } from "../peers/wire/servers.ts";
import { findSource, findTools } from "../peers/wire/tools.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const PROJECT = `${ROOT}.cache/peers/application`;
const PACKAGES = [
  "@nats-io/jetstream@3.4.0",
  "@nats-io/transport-node@3.4.0",
  "bullmq@6.9.0",
  "ioredis@6.2.0",
  "kafkajs@2.2.4",
];
const COLUMNS = ["Messages/s", "Server CPU, µs", "Client CPU, µs", "p50, ms", "p99, ms"];

function nats(settings: string): Pick<ServerKind, "start"> {
  return {
    async start({ folder }) {
      const ports = findFreePorts(1);
      const file = `${folder}/nats.conf`;
      const jetstream = `jetstream {\nstore_dir: "${folder}"\n${settings}\n}`;
      await Deno.writeTextFile(file, `host: 127.0.0.1\nport: ${ports[0]}\n${jetstream}\n`);
      const command = ["nats-server", "--config", file, "--log", `${folder}/nats.log`];
      const server = await startServer(command, ports[0]!);
      return { version: "", ports, pids: [server.pid], stop: () => server.kill("SIGKILL") };
    },
  };
}

async function bundleClient(source: string, name: string): Promise<string> {
  const file = `${PROJECT}/${name}.mjs`;
  await runProgram(Deno.execPath(), ["bundle", "--output", file, `${source}/client/mod.ts`]);
  return file;
}

const { values: flags } = parseArgs({
  options: {
    dir: { type: "string", default: PROJECT },
    only: { type: "string", default: "" },
    other: { type: "string" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "10" },
  },
});
const { tools } = await findTools(new Set(["redis"]));
await Deno.mkdir(PROJECT, { recursive: true });
await runProgram("npm", ["install", "--ignore-scripts", "--prefix", PROJECT, ...PACKAGES]);

await using stack = new AsyncDisposableStack();
const dir = await Deno.makeTempDir({ dir: flags.dir });
stack.defer(() => Deno.remove(dir, { recursive: true }));

async function start(kind: Pick<ServerKind, "start">): Promise<{ pid: number; port: number }> {
  const server = await kind.start({ folder: await Deno.makeTempDir({ dir }), tools });
  stack.defer(() => server.stop());
  return { pid: server.pids[0]!, port: server.ports[0]! };
}

const node = await start(walrus());
const systems = [
  { name: "Walrus", client: "walrus", bundle: await bundleClient(ROOT, "client"), ...node },
  { name: "KafkaJS on Walrus", client: "kafkajs", ...node },
  { name: "NATS with fsync", client: "nats", ...await start(nats("sync_interval: always")) },
  { name: "NATS, default", client: "nats", ...await start(nats("")) },
  { name: "BullMQ with fsync", client: "bullmq", ...await start(redis("always")) },
];
if (flags.other !== undefined) {
  const source = await findSource(flags.other);
  const bundle = await bundleClient(source, "other");
  const other = await start(walrus({ source }));
  systems.push({ name: "Other Walrus", client: "walrus", bundle, ...other });
}
const driver = fileURLToPath(new URL("./driver.mjs", import.meta.url));
const plan = JSON.stringify({ ...flags, project: PROJECT, systems });
const results: { labels: string[]; turns: number[][] }[] = JSON.parse(
  await runProgram("node", [driver, plan]),
);
console.log(table([
  ["Workload", "System", ...COLUMNS],
  ...results.map(({ labels, turns }) => [
    ...labels,
    ...COLUMNS.map((_, i) => i in turns[0]! ? rounded(median(turns.map((turn) => turn[i]!))) : ""),
  ]),
]));
