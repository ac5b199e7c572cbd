/**
 * `deno task benchmarks attacks [--together] [--memory MIB] [--only REGEX] [--script FILE]`:
 * measures the latency of a well-behaved client, which sends a `PUT` every 10 ms, while the node is
 * under attack.
 *
 * Each attack (attack_list.ts) runs against a new node. With `--together`, all attacks run
 * concurrently against one node, and the exit code is 1 if the node exits or the p99 is 100 ms or
 * more. The p99 is that of the first minute or of the entire run, whichever is higher, because most
 * attacks finish within a minute. `--memory` runs the node in a cgroup with that limit. `--script`
 * takes the `main.ts` of another version to measure.
 *
 * Latency measurements need an idle host. The CPU time of the node's main thread during a `PUT` is
 * less sensitive to other processes.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { existsSync } from "node:fs";
import { parseArgs } from "node:util";
import { WalrusClient } from "../../client/mod.ts";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { print } from "../../world/real/mod.ts";
import { RawClient } from "../../tests/cluster/mod.ts";
import { usersBy } from "../../tests/helpers/users.ts";
import { MemoryCgroup } from "../../tests/memory_cgroup.ts";
import { mainThreadUsOf, peakBytesOf } from "../../tests/process_usage.ts";
import { ATTACKS } from "./attack_list.ts";
import { Attacker, PASSWORD, sleep } from "./attacker.ts";
import { MeasuredCluster } from "./nodes.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    only: { type: "string", default: "" },
    together: { type: "boolean", default: false },
    memory: { type: "string" },
    script: { type: "string" },
    dir: { type: "string", default: ".cache/bench" },
    attack: { type: "string", multiple: true },
    port: { type: "string" },
  },
});
const PUT_EVERY_MS = 10;
const P99_MS_MAX = 100;
/** Timeout of an attack, excluding its preparation, in milliseconds. */
const ATTACK_MS_MAX = 120_000;
/** Number of `PUT` requests in the first minute. */
const EARLY_PUTS = 60_000 / PUT_EVERY_MS;
/** Responses during preparation that indicate that the attack would miss its target. */
const REJECTION = /^([45]\d\d|ERR|closed)$/;
/** Timeout of an attack, including its preparation, in milliseconds. */
const PROCESS_MS_MAX = 480_000;
/**
 * Time to keep measuring after the attacks, because the work that they caused may still be running.
 */
const AFTER_MS = 3000;
const MIB = 1024 * 1024;

/** Latency of each `PUT` in send order, in milliseconds. */
interface Latencies {
  wallMs: number[];
  processorMs: number[];
}

/** Sends a `PUT` every {@link PUT_EVERY_MS}, regardless of outstanding responses. */
async function putUntil(
  { pid, port, token }: { pid: number; port: number; token: string },
  isOver: () => boolean,
): Promise<Latencies> {
  const client = await RawClient.connect(port);
  await client.ask(`AUTH ${token}`);
  const wallMs: number[] = [];
  const processorMs: number[] = [];
  const usedAtSendMs: number[] = [];
  const startMs = performance.now();
  const dueMs = (number: number) => startMs + number * PUT_EVERY_MS;
  const usedMs = () => existsSync(`/proc/${pid}/task/${pid}`) ? mainThreadUsOf(pid) / 1000 : NaN;
  const timer = setInterval(() => {
    while (dueMs(usedAtSendMs.length) <= performance.now()) {
      usedAtSendMs.push(usedMs());
      client.send("PUT logs message").catch(() => {});
    }
  }, PUT_EVERY_MS);
  const noteNext = () => {
    processorMs.push(usedMs() - usedAtSendMs[wallMs.length]!);
    wallMs.push(performance.now() - dueMs(wallMs.length));
  };
  try {
    while (!isOver()) {
      const response = await client.receive();
      if (response !== "OK") throw new Error(response);
      noteNext();
    }
    while (wallMs.length < usedAtSendMs.length) noteNext();
  } finally {
    clearInterval(timer);
    client.close();
  }
  return { wallMs, processorMs };
}

/** Runs the attacks in a separate process, so that they do not delay the measuring client. */
async function spawnAttacks(
  names: readonly string[],
  { onPrepared, port }: { port: number; onPrepared: () => void },
): Promise<boolean> {
  const args = ["run", "-A", import.meta.filename!, "--port", `${port}`];
  for (const name of names) args.push("--attack", name);
  if (values.together) args.push("--together");
  const child = new Deno.Command(Deno.execPath(), { args, stdout: "piped" }).spawn();
  const timer = setTimeout(() => child.kill("SIGKILL"), PROCESS_MS_MAX);
  for await (const _line of child.stdout) onPrepared();
  const { success } = await child.status;
  clearTimeout(timer);
  return success;
}

/** The main function of the attacker process. Throws if a preparation fails. */
async function runAttacks(names: readonly string[], port: number): Promise<void> {
  const prepared = [];
  for (const [number, name] of names.entries()) {
    const attacker = new Attacker(port, `mallory${number}`);
    if (values.together) console.error(`preparing: ${name}`);
    prepared.push({ name, attacker, run: await ATTACKS[name]!(attacker) });
    const rejection = attacker.outcomes.keys().find((outcome) => REJECTION.test(outcome));
    if (rejection !== undefined) {
      throw new Error(`the preparation of "${name}" failed with ${rejection}`);
    }
  }
  print("prepared");
  const timeout = sleep(ATTACK_MS_MAX).then(() => "unfinished");
  await Promise.all(prepared.map(async ({ attacker, name, run }) => {
    const done = run().then(() => "done", (error: Error) => error.message);
    const result = await Promise.race([done, timeout]);
    const outcomes = [...attacker.outcomes].map(([outcome, count]) => `${count} × ${outcome}`);
    if (values.together) console.error(`${name}: ${result} (${outcomes.join(", ")})`);
  }));
}

async function setUpUsers(address: string, token: string): Promise<void> {
  await using owner = await WalrusClient.connect(address, { password: token });
  for (const topic of ["logs", "shared", "secret"]) await owner.register(topic);
  await usersBy(owner).setPassword("mallory", PASSWORD);
  // Lift the fair share of connections, which would reject some attacks before they start.
  const quota = { producerByteRate: null, consumerByteRate: null, connections: 20_000 };
  await owner.http("PUT /v1/users/mallory", { quota });
  const name = "mallory*";
  await usersBy(owner).grant("mallory", [
    ...(["create", "write", "read"] as const).map((operation) => (
      { operation, resource: "topic" as const, name }
    )),
    { operation: "read", resource: "group", name },
    { operation: "write", resource: "transactionalId", name },
    { operation: "read", resource: "topic", name: "shared" },
  ]);
}

/** Returns the cells of a table row, and whether the node met the goal. */
async function measure(
  names: readonly string[],
  cgroup: MemoryCgroup | null,
): Promise<{ cells: string[]; isGood: boolean }> {
  await using cluster = await MeasuredCluster.start({
    directory: values.dir,
    nodes: 1,
    ...values.script !== undefined && { script: values.script },
    ...cgroup !== null && { prefix: cgroup.wrap([]) },
  });
  const node = cluster.nodes[0]!;
  const pid = node.pid!;
  const port = node.options.clientPort;
  const token = readOwnerToken(node.options.dataDir);
  await setUpUsers(node.clientAddress, token);
  let isOver = false;
  let puts: Promise<Latencies | Error> = Promise.resolve(new Error("the preparation failed"));
  const onPrepared = () => {
    puts = putUntil({ pid, port, token }, () => isOver).catch((error: Error) => error);
  };
  const hasRun = await spawnAttacks(names, { port, onPrepared });
  await sleep(AFTER_MS);
  isOver = true;
  const ending = cgroup?.oomKills ? "OOM-killed" : "exited";
  const peak = node.isRunning ? `${Math.round(peakBytesOf(pid) / MIB)} MiB` : ending;
  const latencies = await puts;
  if (latencies instanceof Error || !hasRun) {
    const problem = latencies instanceof Error ? latencies.message : "the attack failed";
    return { cells: [problem, "", "", "", peak], isGood: false };
  }
  const { processorMs, wallMs } = latencies;
  const timesMs = [wallMs, processorMs].flatMap((all) => [
    Math.max(quantileOf(all.slice(0, EARLY_PUTS), 0.99), quantileOf(all, 0.99)),
    quantileOf(all, 1),
  ]);
  const cells = [...timesMs.map((timeMs) => `${Math.ceil(timeMs)} ms`), peak];
  return { cells, isGood: node.isRunning && timesMs[0]! < P99_MS_MAX };
}

function quantileOf(values: readonly number[], part: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor(part * (values.length - 1))]!;
}

function createCgroup(): MemoryCgroup | null {
  if (values.memory === undefined) return null;
  const cgroup = MemoryCgroup.create(Number(values.memory) * MIB);
  if (cgroup === null) throw new Error("--memory needs write access to the cgroup file system");
  return cgroup;
}

if (values.attack !== undefined) {
  await runAttacks(values.attack, Number(values.port));
  Deno.exit();
}
Deno.mkdirSync(values.dir, { recursive: true });
const chosen = Object.keys(ATTACKS).filter((name) => new RegExp(values.only).test(name));
print(
  "| attack | p99 of another client's PUT | maximum | p99 in CPU time | maximum | peak memory |",
);
print(
  "| ------ | --------------------------- | ------- | --------------- | ------- | ----------- |",
);
for (const names of values.together ? [chosen] : chosen.map((name) => [name])) {
  const cgroup = createCgroup();
  const { cells, isGood } = await measure(names, cgroup).finally(() => cgroup?.remove());
  print(`| ${[values.together ? `${names.length} at once` : names[0], ...cells].join(" | ")} |`);
  if (values.together && !isGood) Deno.exitCode = 1;
}
