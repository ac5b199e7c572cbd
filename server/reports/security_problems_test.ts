import assert from "node:assert/strict";
import { certificateProblems } from "./security_problems.ts";

Deno.test("certificateProblems() notes an expiry within 21 days, and fails after it", () => {
  const problems = [null, 21, 20, 1, -1].flatMap((days) =>
    certificateProblems({ id: 2, certificateLeftMs: days && days * 86_400_000 })
  );
  assert.deepEqual(problems.map(({ severity, text }) => `${severity} ${text}`), [
    "note the TLS certificate of node 2 expires in 20 days",
    "note the TLS certificate of node 2 expires in 24 h",
    "error the TLS certificate of node 2 has expired, so new connections fail",
  ]);
});
