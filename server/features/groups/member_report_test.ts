import assert from "node:assert/strict";
import { MAX_BODY_BYTES } from "../../common/mod.ts";
import { type MembersReport, truncateReport } from "./member_report.ts";

function groupOf(count: number, clientId: string): MembersReport {
  const member = { clientId, host: "h", partitions: [] };
  const members = Array.from({ length: count }, (_, i) => ({ ...member, id: `${i}` }));
  return { group: "g", type: "classic", state: "stable", members };
}

Deno.test("truncateReport() drops only the members that don't fit into an RPC", () => {
  const usual = groupOf(10_000, "a client of usual length");
  assert.deepEqual(truncateReport(usual).report, usual);
  assert.equal(truncateReport(usual).chars, JSON.stringify(usual).length + 1);
  const { members } = truncateReport(groupOf(10_000, "\u20ac".repeat(1000))).report;
  assert.ok(members.length > 3900 && members.length < 10_000, `${members.length} members`);
  const bytes = new TextEncoder().encode(JSON.stringify(members)).length;
  assert.ok(bytes < MAX_BODY_BYTES * 3 / 4, `${bytes} bytes`);
});
