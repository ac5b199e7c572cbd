import assert from "node:assert/strict";
import { ClusterPair, MIRROR, readAll } from "./cluster_pair.ts";

Deno.test("A copy retains what the source serves, also just after its promotion", async () => {
  const pair = await ClusterPair.start("retention", { sourceShape: { maxSegmentEntries: 1000 } });
  const { source, target } = pair;
  await source.administer((broker) => broker.changeSettings("t", { "retention.bytes": "1" }));
  await pair.startMirror();
  for (const values of ["abcdefghijklm", "n"]) {
    await pair.produce("t", ...values);
    await pair.assertCopied("t");
  }
  const laterStart = async () => {
    await target.clock.runFor(30_000);
    return (await readAll(target, "t")).start;
  };
  assert.equal(await laterStart(), 0);
  await target.administer(({ mirrors }) =>
    mirrors.promote({ name: MIRROR, topics: ["t"], isForced: false })
  );
  assert.equal(await laterStart(), 0);
  for (let i = 0; i < 13; i++) {
    await target.administer((broker) => broker.put("t", [Uint8Array.of(i)]));
  }
  assert.ok(await laterStart() >= 14);
  pair.finish();
});
