import assert from "node:assert/strict";
import { MissingFileError, openLogStore } from "../../storage/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { describeError } from "../common/mod.ts";
import { type RefusedNode, withSingleNodeRemedy } from "./start_remedy.ts";

const identity = { nodeId: 4, clusterId: "c1", peers: [] };
const node: RefusedNode = { identity, dataDir: "/my data", bucketUrl: null, wallMs: 0 };
const error = new MissingFileError(["data-00000001 is missing"]);

Deno.test("withSingleNodeRemedy() advises a restore from the bucket, or else from the directory", () => {
  const textOf = (bucketUrl: string | null) =>
    describeError(withSingleNodeRemedy(error, { ...node, bucketUrl }), { withStack: true });
  assert.match(
    textOf("s3://b"),
    /^ +walrus restore --bucket s3:..b --cluster c1 --data-dir '.my data.' --node-id 4$/m,
  );
  assert.match(
    textOf(null),
    /Restore the files and start again.*walrus restore --from-dir '.my data.' --yes/s,
  );
  assert.doesNotMatch(textOf(null), /--join|--bucket/);
});

Deno.test("withSingleNodeRemedy() doesn't change other errors, or those of a larger cluster", () => {
  const other = new Error(error.message);
  assert.equal(withSingleNodeRemedy(other, node), other);
  for (const change of [{ peers: [{ id: 2, host: "b", port: 1 }] }, { unfit: "rolled back" }]) {
    assert.equal(
      withSingleNodeRemedy(error, { ...node, identity: { ...identity, ...change } }),
      error,
    );
  }
});

Deno.test("A start without a checkpoint has a remedy other than a restore from the directory", async () => {
  for (const names of [["checkpoint-a", "checkpoint-b"], ["data-00000001"], []]) {
    const world = { clock: new SimClock(), random: new SeededRandom(1) };
    const drive = new SimDrive(world);
    for (const name of names) drive.putFile(name, new Uint8Array(4096));
    const opening = openLogStore({ ...world, disk: drive.mount() }, { mustExist: true });
    const refusal = await world.clock.settle(opening).catch((error) => error);
    assert.doesNotMatch(refusal.message, /--from-dir/);
    for (const bucketUrl of [null, "s3://b"]) {
      const text = describeError(withSingleNodeRemedy(refusal, { ...node, bucketUrl }), {
        withStack: false,
      });
      assert.doesNotMatch(text, /--from-dir/);
      assert.match(text, bucketUrl ? /mkdir.*restore --bucket/s : /mkdir.*no users/s);
    }
  }
});
