import assert from "node:assert/strict";
import { ForeignDirectoryError } from "../../../storage/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../../tests/sim/world/mod.ts";
import { openIdentity } from "./identity.ts";

function newDrive(): SimDrive {
  return new SimDrive({ clock: new SimClock(), random: new SeededRandom("identity") });
}

Deno.test("openIdentity() creates an identity once, and reads back later changes", async () => {
  const drive = newDrive();
  const disk = drive.mount();
  const made = await openIdentity(disk, 3, new SeededRandom("node"));
  made.identity.peers.push({ id: 1, host: "a", port: 6000 });
  await made.save();
  const read = await openIdentity(disk, 3, new SeededRandom("another"));
  assert.deepEqual(read.identity, made.identity);
});

Deno.test("openIdentity() binds a directory to its node id once it belongs to a cluster", async () => {
  const disk = newDrive().mount();
  const first = await openIdentity(disk, 3, new SeededRandom("node"));
  // A cluster that rejected the first id may have recorded the incarnation.
  const second = await openIdentity(disk, 4, new SeededRandom("another"));
  assert.equal(second.identity.nodeId, 4);
  assert.notEqual(second.identity.incarnation, first.identity.incarnation);
  second.identity.clusterId = "a cluster";
  await second.save();
  await assert.rejects(openIdentity(disk, 3, new SeededRandom("node")), /belongs to node 4, not 3/);
});

Deno.test("openIdentity() needs only one of the two files, and rejects data that has neither", async () => {
  const drive = newDrive();
  const disk = drive.mount();
  const random = new SeededRandom("node");
  const made = await openIdentity(disk, 3, random);
  await disk.writeSmall("checkpoint-a", new Uint8Array(1));
  for (const name of ["node.json", "node.copy"]) {
    for (const damage of [() => drive.loseFile(name), () => drive.cutFile(name, 0)]) {
      damage();
      const read = await openIdentity(disk, 3, random);
      assert.deepEqual(read.identity, made.identity);
      await read.save();
    }
  }
  for (const name of ["node.json", "node.copy"]) drive.loseFile(name);
  await assert.rejects(
    openIdentity(disk, 3, random),
    /^ForeignDirectoryError: node\.json is missing/,
  );
});

Deno.test("openIdentity() detects any flipped bit if there is no copy", async () => {
  const drive = newDrive();
  const disk = drive.mount();
  await openIdentity(disk, 3, new SeededRandom("node"));
  drive.loseFile("node.copy");
  const length = drive.copyFile("node.json").length;
  // The last byte may be any white space.
  for (let at = 0; at < length - 1; at++) {
    for (let bit = 0; bit < 8; bit++) {
      drive.flipBit("node.json", at, bit);
      await assert.rejects(openIdentity(disk, 3, new SeededRandom("node")), ForeignDirectoryError);
      drive.flipBit("node.json", at, bit);
    }
  }
});

Deno.test("openIdentity() rejects an unusable directory with advice", async () => {
  const disk = newDrive().mount();
  const made = await openIdentity(disk, 3, new SeededRandom("node"));
  made.identity.unfit = "it has forgotten a vote";
  await made.save();
  await disk.remove("node.json");
  await assert.rejects(
    openIdentity(disk, 3, new SeededRandom("node")),
    /it has forgotten a vote\. Move the data directory aside and keep it.*nodes remove 3\)/,
  );
});
