/**
 * Clusters with the offsets and counters that they have after years.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WRITABLE_SEGMENT_NUMBER_MAX } from "../../server/metadata/mod.ts";
import { counterProblems } from "../../server/reports/counters_report.ts";
import { keyedBatch } from "../helpers/messages/mod.ts";
import { ENTRIES_PER_SEGMENT, startedCluster } from "./directed_cluster.ts";

Deno.test("A partition at the end of its segment numbers refuses messages, and can be read", async () => {
  const { administer, ask, finish, machines } = await startedCluster("segment numbers");
  for (const { node } of machines) {
    node!.inspect().metadata.deleted.set("t", WRITABLE_SEGMENT_NUMBER_MAX);
  }
  const problems = async () =>
    counterProblems(await administer((broker) => broker.allMetrics()))
      .map(({ severity, text }) => `${severity}: ${text}`);
  assert.equal(await ask("REGISTER t"), "OK");
  assert.deepEqual(await problems(), ["warning: t has used 100 % of its segment numbers"]);
  for (let at = 0; at < ENTRIES_PER_SEGMENT; at++) assert.equal(await ask(`PUT t ${at}`), "OK");
  const refusal = /t has used its 2000000000 segment numbers, and is read-only/;
  assert.match(await ask("PUT t more"), refusal);
  for (const { host } of machines) {
    const batch = keyedBatch([{ key: "k", value: "more" }]);
    await assert.rejects(administer((b) => b.openAppends().append("t", batch), host), refusal);
  }
  assert.deepEqual(await problems(), ["error: t has used 100 % of its segment numbers"]);
  for (let at = 0; at < ENTRIES_PER_SEGMENT; at++) assert.equal(await ask("GET t"), `OK ${at}`);
  finish();
});
