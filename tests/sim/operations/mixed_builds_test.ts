import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { IDENTITY_FILES } from "../../../server/mod.ts";
import { DiskError, NetworkError, sleep } from "../../../world/mod.ts";
import { testWithLastRelease } from "../../compatibility/builds.ts";
import { NEXT_FORMAT, NEXT_SETTING, type NextBroker } from "../../compatibility/next_build.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { type Build, type BuildPair, buildsOf } from "../build.ts";
import { directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { type Machine, TOO_OLD } from "../machine.ts";
import { assertSeedsPass } from "../seeded/pinned_seeds.ts";
import { SeedProcess } from "../seeded/seed_process.ts";

/** The events that each scenario must reach, each with a seed that does. */
const PINS = {
  lastRelease: { upgrades: 1, rollbacks: 1, transactions: 1, commits: 1 },
  nextBuild: { upgrades: 1, rollbacks: 1, transactions: 1, commits: 1 },
} as const;

const process: SeedProcess = new SeedProcess();
Deno.test.afterAll(() => process[Symbol.asyncDispose]());

/**
 * Starts a cluster of the working tree, with one message in topic `t`, and upgrades each node to
 * the next build.
 */
async function upgradedCluster(nodes: number) {
  const builds = await buildsOf("nextBuild") as BuildPair;
  const lines: string[] = [];
  const cluster = directedCluster("mixed builds", { nodes, onLine: (line) => lines.push(line) });
  const until = (condition: () => boolean) =>
    cluster.clock.runUntil(condition, { maxMs: STEP_MS_MAX });
  const restart = async (machine: Machine, build: Build) => {
    machine.stop();
    await until(() => machine.state !== "stopping");
    machine.kill();
    machine.build = build;
    machine.start();
    await until(() => machine.state !== "starting");
  };
  const ask = async (host: string, request: string) => await (await cluster.connect(host))(request);
  await cluster.start();
  for (const request of ["REGISTER t", "PUT t kept"]) assert.equal(await ask("n1", request), "OK");
  for (const machine of cluster.machines) await restart(machine, builds.newer);
  return { ...cluster, ...builds, ask, lines, restart, until };
}

for (const scenario of ["lastRelease", "nextBuild"] as const) {
  const test = scenario === "lastRelease" ? testWithLastRelease : Deno.test;
  test(`Simulated clusters of two builds uphold all guarantees: ${scenario}`, async () => {
    await assertSeedsPass(process, { scenario, seeds: testSeeds(2), pins: PINS[scenario] });
  });
}

Deno.test("A seed replays a cluster of two builds exactly", async () => {
  const options = { seed: 3, scenario: "nextBuild" } as const;
  assert.equal((await process.mustPass(options)).digest, (await process.mustPass(options)).digest);
});

Deno.test("Another build has its own classes, and recognizes the simulated world's errors", async () => {
  const { world } = (await buildsOf("nextBuild"))!.newer;
  const error: Error = new DiskError("write", "NoSpace", "file", "full");
  assert.notEqual(world.NetworkError, NetworkError);
  assert.deepEqual(
    [error instanceof world.DiskError, error instanceof world.NetworkError],
    [true, false],
  );
});

Deno.test("An older node tolerates unknown RPC methods, and preserves unknown settings", async () => {
  const { administer, ask, finish, lines, machines, older, restart } = await upgradedCluster(3);
  assert.equal(await ask("n1", `REGISTER u ${NEXT_SETTING}=true`), "OK");
  // Restart both, so that an older node becomes the Raft leader and receives the one-way messages.
  for (const machine of machines.slice(1)) await restart(machine, older);
  await restart(machines[0]!, machines[0]!.build);
  lines.length = 0;
  await assert.rejects(
    administer((broker) => (broker as Broker & NextBroker).labelAt(2)),
    /RPC metadata\.label failed: node 2 does not support .* upgrade node 2/,
  );
  for (let i = 0; i < 20; i++) assert.equal(await ask("n1", `REGISTER t${i}`), "OK");
  assert.deepEqual(lines.filter((line) => /\b(warn|error)\b/i.test(line)), []);
  assert.equal(await ask("n2", "REGISTER u retention.ms=5000"), "OK");
  assert.deepEqual(machines[1]!.node!.inspect().metadata.topics.get("u")!.ownSettings, {
    [NEXT_SETTING]: "true",
    "retention.ms": "5000",
  });
  finish();
});

Deno.test("Peers reject a node that was rolled back and missed the finalization", async () => {
  const { administer, ask, finish, machines, newer, older, restart } = await upgradedCluster(3);
  // It was restarted last, so it is not the Raft leader. It still counts as live for a moment.
  const late = machines[2]!;
  late.pause();
  await administer((broker) => broker.finalizeUpgrade());
  late.kill();
  late.resume();
  await restart(late, older);
  assert.match(late.refusal, /node 3 supports metadata up to version \d+, .* upgrade node 3/);
  await restart(late, newer);
  assert.equal(await ask("n3", "GET t"), "OK kept");
  finish();
});

Deno.test("The older build stops if the power failed before node.json had the new version", async () => {
  const { ask, finish, machines, newer, older, restart, until } = await upgradedCluster(1);
  const machine = machines[0]!;
  const node = machine.node!;
  node.broker.finalizeUpgrade();
  await until(() => node.inspect().metadata.format === NEXT_FORMAT);
  machine.crash("lost");
  await restart(machine, older);
  assert.match(machine.refusal, TOO_OLD);
  assert.match(machine.refusal, /metadata log has version/);
  await restart(machine, newer);
  assert.equal(await ask("n1", "GET t"), "OK kept");
  finish();
});

Deno.test("A node reports and retries a failed write of the new version to node.json", async () => {
  const { administer, clock, finish, machines, older, restart } = await upgradedCluster(1);
  const machine = machines[0]!;
  const { jobs } = machine.node!;
  await clock.runFor(5000); // The startup also saves the identity.
  machine.drive.fail({ op: "write", code: "NoSpace", file: IDENTITY_FILES[0]!, times: 2 });
  await administer((broker) => broker.finalizeUpgrade());
  await clock.runFor(5000);
  machine.kill();
  await restart(machine, older);
  assert.match(machine.refusal, /The data was not changed/);
  assert.equal(jobs.report.find(({ name }) => name === "identity-save")!.failures, 2);
  finish();
});

Deno.test("A new cluster has the newest metadata version, and an older node can't join it", async () => {
  const { newer } = (await buildsOf("nextBuild"))!;
  const { clock, finish, machines } = directedCluster("new cluster", { nodes: 2 });
  const [first, second] = machines as [Machine, Machine];
  first.build = newer;
  for (const machine of machines) machine.start();
  await clock.settle(Promise.all([first.started, second.started]));
  assert.match(second.refusal, TOO_OLD);
  const { format, nodes } = first.node!.inspect().metadata;
  assert.deepEqual([format, [...nodes.keys()]], [NEXT_FORMAT, [1]]);
  finish();
});

Deno.test("A node that is declared lost doesn't block the finalization", async () => {
  const { administer, ask, clock, finish, machines } = await upgradedCluster(3);
  assert.equal(await ask("n1", "REGISTER sole replication.factor=1"), "OK");
  for (let i = 0; i < 24; i++) assert.equal(await ask("n1", "PUT sole lost"), "OK");
  machines[2]!.kill();
  await clock.settle(sleep(clock, 15_000));
  await assert.rejects(administer((broker) => broker.finalizeUpgrade()), /node 3 is down/);
  await administer((broker) => broker.removeNode(3, { acceptLoss: true }));
  await clock.settle(sleep(clock, 15_000));
  assert.equal((await administer((broker) => broker.nodes())).length, 3);
  const { metadataVersion } = await administer((broker) => broker.finalizeUpgrade());
  assert.equal(metadataVersion, NEXT_FORMAT);
  finish();
});

Deno.test("A lost node doesn't block the finalization even if it was never upgraded", async () => {
  const { newer, older } = (await buildsOf("nextBuild"))!;
  const { administer, clock, connect, finish, machines, start } = directedCluster("lost and old");
  const wait = (ms: number) => clock.settle(sleep(clock, ms));
  for (const machine of machines) machine.build = older;
  await start();
  const ask = await connect("n1");
  assert.equal(await ask("REGISTER sole replication.factor=1"), "OK");
  for (let i = 0; i < 24; i++) assert.equal(await ask("PUT sole lost"), "OK");
  for (const machine of machines) machine.kill();
  for (const machine of machines.slice(0, 2)) {
    machine.build = newer;
    machine.start();
  }
  await wait(10_000);
  await administer((broker) => broker.removeNode(3, { acceptLoss: true }));
  await wait(5000);
  assert.equal((await administer((broker) => broker.nodes())).length, 3);
  await administer((broker) => broker.finalizeUpgrade());
  finish();
});
