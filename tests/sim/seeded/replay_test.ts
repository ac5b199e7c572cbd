// Runs a few complete seeds for `deno task test`. `simulation_test.ts` runs many more.
import assert from "node:assert/strict";
import { simulate } from "./simulation.ts";

Deno.test("A seed replays a simulated cluster exactly", async () => {
  const { digest, problems } = await simulate({ seed: 1 });
  assert.deepEqual(problems, []);
  assert.equal((await simulate({ seed: 1 })).digest, digest);
  assert.notEqual((await simulate({ seed: 2 })).digest, digest);
});

Deno.test("A seed has idempotent and transactional producers, a group, fetches, PUT and GET", async () => {
  // This scenario enables none of the Kafka clients explicitly. `loads_test.ts` covers the other
  // scenarios.
  const result = await simulate({ seed: 1, scenario: "signs" });
  assert.deepEqual(result.problems, []);
  const kinds = [
    "idempotentBatches",
    "transactions",
    "groupCommits",
    "fetched",
    "acknowledged",
    "taken",
  ] as const;
  assert.deepEqual(kinds.filter((kind) => !result[kind]), []);
});
