import assert from "node:assert/strict";
import {
  IdentityFile,
  newIdentity,
  readIdentity,
} from "../../server/cluster/membership/identity.ts";
import { openDisk } from "../../storage/disk/mod.ts";
import { SeededRandom } from "../../tests/sim/world/mod.ts";
import { DirectorySwap } from "./directory_swap.ts";

const FILES = ["checkpoint-a", "data-00000001", "data-00000002"];

async function fill(directory: string, clusterId: string) {
  const identity = { ...newIdentity(1, new SeededRandom(1)), clusterId };
  await Deno.mkdir(directory, { recursive: true });
  for (const name of FILES) await Deno.writeTextFile(`${directory}/${name}`, clusterId);
  await new IdentityFile({
    writeSmall: (name, bytes) => Deno.writeFile(`${directory}/${name}`, bytes),
  }, identity).save();
  return identity;
}

/** Returns the cluster that a node would start, and asserts that all files belong to it. */
async function clusterIn(directory: string): Promise<string | null> {
  const disk = await openDisk({ directory, isReadOnly: true });
  const { clusterId, unfit } = (await readIdentity(disk).finally(() => disk.close()))!;
  if (unfit !== undefined) return null;
  for (const name of FILES) {
    assert.equal(await Deno.readTextFile(`${directory}/${name}`), clusterId);
  }
  return clusterId;
}

Deno.test("DirectorySwap never exposes a mix of files, and continues after a failure at any step", async () => {
  for (let firstSteps = 0; firstSteps <= 13; firstSteps++) {
    const directory = await Deno.makeTempDir();
    await fill(directory, "old");
    let steps = firstSteps;
    const swap = new DirectorySwap(
      directory,
      (from, to) => steps-- > 0 ? Deno.rename(from, to) : Promise.reject(new Error("full")),
    );
    const run = async () => {
      if (await clusterIn(directory) === "old") {
        await swap.discard();
        await swap.begin(await fill(swap.staging, "new"), ".old");
      }
      await swap.finish(".old");
    };
    while (await clusterIn(directory) !== "new") {
      await run().catch((error) => assert.equal(error.message, "full"));
      steps = await clusterIn(directory) === "old" ? Infinity : 1;
    }
    assert.equal(await clusterIn(`${directory}/.old`), "old");
    assert.equal(
      (await Deno.stat(`${directory}/.old/node.json`)).mode! & 0o077,
      0,
      "the keys are private",
    );
    await Deno.remove(directory, { recursive: true });
  }
});
