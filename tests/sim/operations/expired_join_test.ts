// UP5. The oldest release runs a frozen cluster, whose metadata version this build only reads.
import assert from "node:assert/strict";
import { METADATA_FORMAT_MIN } from "../../../server/common/metadata_version.ts";
import { exportOldestRelease, testWithLastRelease } from "../../compatibility/builds.ts";
import { frozenVersions, readFrozen } from "../../compatibility/releases.ts";
import { awaitLeaders, call, checkContents } from "../../compatibility/stored/contents.ts";
import { stoppedCluster } from "../../compatibility/stored/site.ts";
import { type Build, CURRENT_BUILD, loadBuild } from "../build.ts";
import { directedCluster } from "../directed_cluster.ts";
import type { Machine } from "../machine.ts";
import { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";

const FORMAT = METADATA_FORMAT_MIN - 1;
const REFUSAL = new RegExp(`has metadata version ${FORMAT}\\b.* upgrade finalize`);

function loadOldest(): Promise<Build> {
  return loadBuild("oldestRelease", exportOldestRelease());
}

testWithLastRelease(
  "An unfinalized cluster of the oldest release is refused until it is finalized",
  async () => {
    const older = await loadOldest();
    const version = frozenVersions().find((each) => readFrozen(each, "formats").format === FORMAT)!;
    const frozen = readFrozen(version, "cluster");
    const site = stoppedCluster(frozen);
    const install = async (machine: Machine, build: Build) => {
      machine.kill();
      machine.build = build;
      machine.start();
      await site.until("the start ends", () => machine.state !== "starting");
    };
    for (const machine of site.machines) machine.build = older;
    await site.start();
    const last = site.machines.at(-1)!;
    await install(last, CURRENT_BUILD);
    assert.match(last.refusal, REFUSAL);
    await install(last, older);
    await awaitLeaders(site);
    await call(site, (broker) => broker.finalizeUpgrade());
    await site.wait(500);
    for (const machine of site.machines) await install(machine, CURRENT_BUILD);
    assert.deepEqual(await checkContents(site, frozen, "opened"), []);
  },
);

testWithLastRelease(
  "A new node doesn't take the quorum of an unfinalized one-node cluster",
  async () => {
    const older = await loadOldest();
    const { administer, clock, connect, finish, machines } = directedCluster("expired", {
      nodes: 2,
    });
    const [first, second] = machines as [Machine, Machine];
    first.build = older;
    first.start();
    await clock.runFor(3000);
    const { metadata } = first.node!.inspect();
    metadata.format = FORMAT;
    second.start();
    await clock.runFor(5000);
    assert.match(second.refusal, REFUSAL);
    assert.deepEqual([...metadata.nodes.keys()], [1]);
    const ask = await connect("n1");
    for (const request of ["REGISTER t", "PUT t value"]) assert.equal(await ask(request), "OK");

    await administer((broker) => broker.finalizeUpgrade());
    second.kill();
    second.start();
    await clock.runFor(5000);
    assert.deepEqual(first.node!.inspect().voters, [1, 2]);
    finish();
  },
);

testWithLastRelease("The version probe leaves a distant node enough time to join", async () => {
  const clock = new SimClock();
  const network = new SimNetwork(clock, new SeededRandom("far"), {
    latencyMsMin: 400,
    latencyMsMax: 400,
  });
  const { finish, machines, start } = directedCluster("far", {
    nodes: 2,
    beside: { clock, network, hostPrefix: "n" },
  });
  machines[0]!.build = await loadOldest();
  await start();
  assert.deepEqual(machines[0]!.node!.inspect().voters, [1, 2]);
  finish();
});
