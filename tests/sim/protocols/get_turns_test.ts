import assert from "node:assert/strict";
import { startedCluster } from "../directed_cluster.ts";

for (const [partitions, turn] of [[3, 1], [400, 4]] as const) {
  Deno.test(`GET takes the messages of ${partitions} partitions in turns of ${turn}`, async () => {
    const { ask, finish } = await startedCluster("turns", { nodes: 1 });
    assert.equal(await ask(`REGISTER t partitions=${partitions}`), "OK");
    const filled = [0, partitions - 1];
    for (const partition of filled) {
      for (let i = 0; i < 8; i++) assert.equal(await ask(`PUT t/${partition} ${partition}`), "OK");
    }
    for (let i = 0; i < 16; i++) {
      assert.equal(await ask("GET t"), `OK ${filled[Math.floor(i / turn) % 2]}`, `GET ${i}`);
    }
    assert.equal(await ask("GET t"), "EMPTY");
    finish();
  });
}
