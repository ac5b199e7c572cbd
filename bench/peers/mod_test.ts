import assert from "node:assert/strict";
import { buildPeer, peerArguments, runPeer } from "./mod.ts";
import { inFolder } from "../../tests/helpers/world/mod.ts";

// The other peers are slow to build. `deno run -A bench/peers/mod.ts` runs all of them.
const loop = await buildPeer("pwrite_loop");

Deno.test("peerArguments() passes only the specified options", () => {
  assert.deepEqual(
    peerArguments({ threads: 2, sync: 200, minBytes: 1 }, "/somewhere"),
    ["--dir", "/somewhere", "--threads", "2", "--min", "1", "--sync", "200"],
  );
});

Deno.test({
  name: `runPeer() runs a peer and removes its files${loop.ok ? "" : ` (skipped: ${loop.reason})`}`,
  ignore: !loop.ok,
  fn: async () => {
    assert(loop.ok);
    await inFolder(async (directory) => {
      const result = await runPeer(loop, {
        directory,
        threads: 2,
        count: 20,
        batch: 5,
        minBytes: 100,
        maxBytes: 100,
      });
      assert.equal(result.peer, "pwrite_loop");
      assert.equal(result.entries, 20);
      assert.equal(result.bytes, 2000);
      assert(result.seconds > 0 && result.p50Us > 0 && result.p999Us >= result.p50Us);
      assert.deepEqual([...Deno.readDirSync(directory)], []);
    });
  },
});
