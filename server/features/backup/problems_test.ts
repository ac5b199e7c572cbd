import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { backupLine, backupProblems, type BucketStatus, verificationLines } from "./problems.ts";
import type { BucketReport } from "./mod.ts";

const WELL: BucketReport = {
  url: "s3://b",
  problem: null,
  warnings: [],
  unseenNodes: [],
  backupLagMs: 42_000,
  isLagKnown: true,
  lagThresholdMs: 300_000,
  pendingBytes: 0,
  error: null,
  isCopy: false,
  silent: [],
  missing: [],
  sweepError: null,
  restorePointMs: 1,
  prefix: "c",
  damage: null,
  unverifiedMs: 200_000,
  isVerified: true,
};

/** Builds node statuses. The first node is the Raft leader. */
function nodes(...buckets: (Partial<BucketReport> | null)[]): BucketStatus[] {
  return buckets.map((bucket, at) => {
    return {
      id: at + 1,
      raftLeader: 1,
      uptimeMs: 0,
      awaitsBucket: false,
      bucket: bucket && { ...WELL, ...bucket },
    };
  });
}

const found = (...buckets: Parameters<typeof nodes>) =>
  backupProblems(nodes(...buckets)).map(({ severity, text }) => `${severity} ${text}`);

Deno.test("backupLine() shows the backup lag that the Raft leader reports", () => {
  strictEqual(backupLine(nodes(null, null)), null);
  strictEqual(backupLine(nodes({}, { backupLagMs: 9e6 })), "s3://b: 42 s behind");
});

Deno.test("backupProblems() warns when the lag exceeds its threshold", () => {
  deepStrictEqual([found(null, null), found({ backupLagMs: 300_000 }, {})], [[], []]);
  deepStrictEqual(found({ backupLagMs: 301_000, pendingBytes: 7e6, error: "node 2: 503" }), [
    "warning the backup is 5 min behind, with 7 MB to upload: node 2: 503",
  ]);
  deepStrictEqual(found({ backupLagMs: 3_000_000, lagThresholdMs: 3_000_000 }), []);
});

Deno.test("backupProblems() names the cause, and not its effects", () => {
  const late = { backupLagMs: 9e6, unseenNodes: [2] };
  deepStrictEqual(found(late, null, { url: "s3://c" }), [
    "note the nodes use different buckets, so the backup is incomplete: s3://b (1), none (2), s3://c (3)",
  ]);
  deepStrictEqual(found({ unseenNodes: [2] }, { problem: { text: "403", advice: "" } }), [
    "warning node 2 cannot access the bucket: 403",
  ]);
  deepStrictEqual(found({ backupLagMs: 9e6, isCopy: true, error: "it is ahead" }), [
    "error the backup has stopped: it is ahead",
  ]);
});

Deno.test("backupProblems() reports missing objects, unresponsive partitions, and each warning once", () => {
  const ill = { missing: [..."abcd"], silent: ["t"], warnings: ["a rule"] };
  deepStrictEqual(found(ill, ill), [
    "error objects without a local replica are missing, corrupt or archived in the bucket: a, b, c and more",
    "warning the backup lacks the latest messages of unresponsive partitions: t",
    "note bucket configuration: a rule",
  ]);
});

Deno.test("backupProblems() gives the remedy for a lost manifest", () => {
  const advice = (name: string) => backupProblems(nodes({ missing: [name] }))[0]!.advice;
  const hasRemedy = (name: string) => /SHA-256.* damage accept/.test(advice(name)!);
  deepStrictEqual(["c/manifests/t~1/0/1-a", "c/segments/t~1/0/1-0-0"].map(hasRemedy), [
    true,
    false,
  ]);
});

Deno.test("backupProblems() fails for a backup that is corrupt, or unverified for 36 hours", () => {
  deepStrictEqual(found({ damage: "the bucket has lost x" }), [
    "error the latest restore point is corrupt: the bucket has lost x",
  ]);
  deepStrictEqual(found({ unverifiedMs: 36 * 3_600_000 }), []);
  deepStrictEqual(found({ unverifiedMs: 37 * 3_600_000 }), [
    "warning the backup has not been verified for 37 h",
  ]);
});

Deno.test("verificationLines() claims no verification before the first one", () => {
  deepStrictEqual(verificationLines(nodes({})), ["the backup in c was verified 3 min ago"]);
  deepStrictEqual(verificationLines(nodes({ isVerified: false })), [
    "the backup in c is not verified yet",
  ]);
});

Deno.test("backupProblems() reminds a restored cluster that it has no backup", () => {
  const [restored, other] = nodes(null, null);
  const problems = backupProblems([other!, { ...restored!, awaitsBucket: true }]);
  deepStrictEqual(problems.map(({ advice }) => advice), ["Restart its nodes with --bucket"]);
});

Deno.test("backupProblems() fails until the first restore point exists", () => {
  deepStrictEqual(found({ restorePointMs: null, backupLagMs: 1000 }), [
    "warning the backup has no known restore point yet",
  ]);
});

Deno.test("verificationLines() doesn't cite a verification that predates the corruption", () => {
  deepStrictEqual(verificationLines(nodes({ damage: "x" })), ["the backup in c is corrupt"]);
  deepStrictEqual(verificationLines(nodes({ missing: ["x"] })), [
    "the backup in c has unreadable objects",
  ]);
});
