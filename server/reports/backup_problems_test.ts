import { deepStrictEqual, strictEqual } from "node:assert/strict";
import type { BucketReport, NodeMetrics } from "../../client/report_types.ts";
import { backupLine, backupProblems, verificationLines } from "./backup_problems.ts";

const WELL: BucketReport = {
  ...{ url: "s3://b", every_ms: 60_000, problem: null, warnings: [], unseen_nodes: [] },
  ...{ calls: 0, failed_calls: 0, uploaded_bytes: 0, downloaded_bytes: 0, behind_ms: 42_000 },
  ...{ pending_bytes: 0, error: null, is_copy: false, silent: [], missing: [], sweep_error: null },
  has_restore_point: true,
  folder: "c",
  damage: null,
  unverified_ms: 200_000,
  is_verified: true,
};

/** The first one leads Raft. */
function nodes(...buckets: (Partial<BucketReport> | null)[]): NodeMetrics[] {
  return buckets.map((bucket, at) => {
    const state = at === 0 ? "Leader" : "Follower";
    return { id: at + 1, state, bucket: bucket && { ...WELL, ...bucket } } as NodeMetrics;
  });
}

const found = (...buckets: Parameters<typeof nodes>) =>
  backupProblems(nodes(...buckets)).map(({ severity, text }) => `${severity} ${text}`);

Deno.test("backupLine() says how far the backup is, by Raft's leader", () => {
  strictEqual(backupLine(nodes(null, null)), null);
  strictEqual(backupLine(nodes({}, { behind_ms: 9e6 })), "s3://b: 42 s behind");
});

Deno.test("backupProblems() complains after five minutes, or five longer rounds", () => {
  deepStrictEqual([found(null, null), found({ behind_ms: 300_000 }, {})], [[], []]);
  deepStrictEqual(found({ behind_ms: 301_000, pending_bytes: 7e6, error: "node 2: 503" }), [
    "warning the backup is 5 min behind, with 7 MB to upload: node 2: 503",
  ]);
  deepStrictEqual(found({ behind_ms: 3_000_000, every_ms: 600_000 }), []);
});

Deno.test("backupProblems() names the cause, and not its effects", () => {
  const late = { behind_ms: 9e6, unseen_nodes: [2] };
  deepStrictEqual(found(late, null, { url: "s3://c" }), [
    "note the nodes have different buckets, so the backup is not whole: s3://b (1), none (2), s3://c (3)",
  ]);
  deepStrictEqual(found({ unseen_nodes: [2] }, { problem: { text: "403", advice: "" } }), [
    "warning node 2 can't use the bucket: 403",
  ]);
  deepStrictEqual(found({ behind_ms: 9e6, is_copy: true, error: "it is ahead" }), [
    "error the backup has stopped: it is ahead",
  ]);
});

Deno.test("backupProblems() tells what is lost or left behind, and each warning once", () => {
  const ill = { missing: [..."abcd"], silent: ["t"], warnings: ["a rule"] };
  deepStrictEqual(found(ill, ill), [
    "error objects that no disk has are missing in the bucket, damaged or archived: a, b, c and more",
    "warning the backup goes on without the newest messages of t",
    "note in the bucket, a rule",
  ]);
});

Deno.test("backupProblems() gives the remedy for a lost manifest", () => {
  const advice = (name: string) => backupProblems(nodes({ missing: [name] }))[0]!.advice;
  const hasRemedy = (name: string) => /SHA-256.* trim /.test(advice(name)!);
  deepStrictEqual(["c/manifests/t~1/0/1-a", "c/segments/t~1/0/1-0-0"].map(hasRemedy), [
    true,
    false,
  ]);
});

Deno.test("backupProblems() fails for a backup that is damaged, or was not verified for 36 hours", () => {
  deepStrictEqual(found({ damage: "the bucket has lost x" }), [
    "error the newest restore point can't be restored: the bucket has lost x",
  ]);
  deepStrictEqual(found({ unverified_ms: 36 * 3_600_000 }), []);
  deepStrictEqual(found({ unverified_ms: 37 * 3_600_000 }), [
    "warning the backup was not verified for 37 h",
  ]);
});

Deno.test("verificationLines() claims no verification before the first one", () => {
  deepStrictEqual(verificationLines(nodes({})), ["the folder c was verified 3 min ago"]);
  deepStrictEqual(verificationLines(nodes({ is_verified: false })), [
    "the folder c is not verified yet",
  ]);
});

Deno.test("backupProblems() reminds a restored cluster that it has no backup", () => {
  const [restored, other] = nodes(null, null);
  const problems = backupProblems([other!, { ...restored!, awaits_bucket: true }]);
  deepStrictEqual(problems.map(({ advice }) => advice), ["Start its nodes with --bucket"]);
});

Deno.test("backupProblems() fails until the first restore point exists", () => {
  deepStrictEqual(found({ has_restore_point: false, behind_ms: 1000 }), [
    "warning the backup has no known restore point yet",
  ]);
});

Deno.test("verificationLines() doesn't cite a verification from before the damage", () => {
  deepStrictEqual(verificationLines(nodes({ damage: "x" })), ["the folder c is damaged"]);
});
