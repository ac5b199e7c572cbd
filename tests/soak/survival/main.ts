/**
 * Checks that the packed client survives what librdkafka survives. See tests/README.md.
 *
 * Usage: `main.ts [--seed N] [--checkout DIRECTORY] [EVENT…]`
 *
 * @module
 */

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { parseArgs } from "node:util";
import { mustRun, ROOT } from "../../../packaging/tools.ts";
import { until } from "../../cluster/mod.ts";
import { inFolder, testSeeds } from "../../helpers/world/mod.ts";
import { Project } from "../../npm/project.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { EVENTS, type Scene } from "./events.ts";
import { withScene } from "./scene.ts";
import type { Service } from "./service.ts";

/** Maximum time to catch up after librdkafka has. It allows for one session timeout. */
const LAG_MS_MAX = 60_000;
/**
 * Repeats are within the at-least-once guarantee, and their number depends on timing. This wide
 * bound, relative to librdkafka's repeats in the same event, is for a service that doesn't commit.
 */
const REPEATS_MAX = { factor: 10, extra: 250 };
const LOG_LINES_SHOWN = 20;
const PACK_MS_MAX = 300_000;

/** Packs and installs a checkout's client. Returns the path of the program that uses it. */
async function install(checkout: string, folder: string): Promise<string> {
  const pack = `(await import("./packaging/npm/mod.ts")).buildLibraryPackage("${folder}")`;
  await mustRun(Deno.execPath(), { args: ["eval", pack], cwd: checkout, timeoutMs: PACK_MS_MAX });
  const project = new Project(folder);
  project.write("package.json", '{ "type": "module" }');
  await project.run("npm install --omit=optional --no-audit --prefer-offline ./*.tgz");
  await Deno.copyFile(`${import.meta.dirname}/service.js`, `${folder}/service.js`);
  return `${folder}/service.js`;
}

/** Waits for the services after an event, prints their results, and returns whether all passed. */
async function judge({ expected, produce, services }: Scene, event: string): Promise<boolean> {
  const control = services[0]!;
  const countBefore = expected.size;
  await until("the cluster accepts messages", async () => {
    await produce({ count: 30 });
    return expected.size >= countBefore + 30;
  });
  const ids = [...expected.keys()];
  const missingOf = ({ seen }: Service) => ids.filter((id) => !seen.has(id)).length;
  const startMs = Date.now();
  const controlDone = until("librdkafka catches up", () => missingOf(control) === 0);
  let endMs = Infinity;
  controlDone.then(() => endMs = Date.now() + LAG_MS_MAX, () => endMs = 0);
  const seconds = await Promise.all(services.map(async (service) => {
    while (missingOf(service) > 0 && service.isRunning && Date.now() < endMs) await delay(200);
    return Math.round((Date.now() - startMs) / 1000);
  }));
  for (const [i, service] of services.entries()) {
    const { findings, log, name, repeats } = service;
    if (missingOf(service) > 0) findings.push(`lacks ${missingOf(service)} messages`);
    const repeatsMax = name === "copier"
      ? 0
      : REPEATS_MAX.factor * control.repeats + REPEATS_MAX.extra;
    if (repeats > repeatsMax) findings.push("repeats too many messages");
    const mustWarn = event === "retention" && ["member", "copier"].includes(name);
    if (mustWarn && !log.some((line) => /deleted/.test(line))) findings.push("skips in silence");
    const verdict = findings.length === 0 ? "ok" : `FAILED: ${findings.join(", ")}`;
    print(`  ${name.padEnd(10)} ${seconds[i]} s, ${repeats} repeats, ${verdict}`);
    if (findings.length > 0) {
      for (const line of log.slice(-LOG_LINES_SHOWN)) print(`    | ${line}`);
    }
  }
  return services.every(({ findings }) => findings.length === 0);
}

/** Runs the events in a seeded order, until one fails. Returns whether all passed. */
async function runSeed(
  seed: number,
  { events, ...build }: { checkout: string; events: string[]; program: string },
): Promise<boolean> {
  let random = new SeededRandom(seed);
  const draw: Scene["draw"] = (name, [min, max]) => {
    const value = min + random.below(max - min + 1);
    print(`  ${name}: ${value}`);
    return value;
  };
  const rankOf = (event: string) => new SeededRandom(`${seed} rank ${event}`).nextU32();
  const hasProxy = seed % 2 === 1;
  let isPassed = false;
  print(`Seed ${seed}, ${hasProxy ? "through nginx with TLS" : "without a proxy"}`);
  await inFolder((folder) =>
    withScene({ ...build, draw, folder, hasProxy }, async (scene) => {
      for (const service of scene.services) service.start();
      if (!await judge(scene, "start")) return;
      for (const event of events.toSorted((a, b) => rankOf(a) - rankOf(b))) {
        print(event);
        // An event draws the same values if it is replayed alone.
        random = new SeededRandom(`${seed} ${event}`);
        for (const service of scene.services) service.resetObservations();
        await EVENTS[event]!(scene);
        if (!await judge(scene, event)) return;
      }
      isPassed = true;
    })
  );
  if (!isPassed) print(`Replay: deno run -A tests/soak/survival/main.ts --seed ${seed}`);
  return isPassed;
}

function print(line: string): void {
  Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));
}

if (import.meta.main) {
  const { positionals, values } = parseArgs({
    args: Deno.args,
    allowPositionals: true,
    options: { checkout: { type: "string", default: ROOT }, seed: { type: "string" } },
  });
  const names = Object.keys(EVENTS);
  const events = positionals.length > 0 ? positionals : names;
  assert(events.every((event) => names.includes(event)), `The events are ${names.join(", ")}.`);
  const checkout = resolve(values.checkout);
  await inFolder(async (folder) => {
    const program = await install(checkout, folder);
    for (const seed of values.seed === undefined ? testSeeds(2) : [Number(values.seed)]) {
      if (!await runSeed(seed, { checkout, events, program })) Deno.exitCode = 1;
    }
  });
}
