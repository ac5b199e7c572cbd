// A few whole seeds, for `deno task test`. `simulation_test.ts` runs many.
import assert from "node:assert/strict";
import { simulate } from "./simulation.ts";

Deno.test("A seed replays a simulated cluster exactly", async () => {
  const { digest, problems } = await simulate({ seed: 1 });
  assert.deepEqual(problems, []);
  assert.equal((await simulate({ seed: 1 })).digest, digest);
  assert.notEqual((await simulate({ seed: 2 })).digest, digest);
});

Deno.test("A seed has idempotent and transactional producers, a group, fetches, PUT and GET", async () => {
  // This scenario names none of the Kafka clients. `loads_test.ts` covers the shapes of all others.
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
