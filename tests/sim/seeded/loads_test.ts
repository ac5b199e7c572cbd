import assert from "node:assert/strict";
import { drawShape } from "../draw_shape.ts";
import { loadsOf } from "./loads.ts";
import { type FaultScenarioName, SCENARIOS } from "./scenarios.ts";
import { SeededRandom } from "../world/mod.ts";

const SEEDS = 50;

function shapesOf(scenario: FaultScenarioName | null) {
  return Array.from(
    { length: SEEDS },
    (_, seed) => drawShape(new SeededRandom(`${seed}`), { scenario }),
  );
}

Deno.test("loadsOf() includes every kind of client in every seed, unless acknowledged data may be lost", () => {
  for (const scenario of [null, ...Object.keys(SCENARIOS) as FaultScenarioName[]]) {
    if (scenario === "beyondPromise") continue;
    for (const shape of shapesOf(scenario)) {
      const missing = Object.entries(loadsOf(shape)).filter(([, { clients }]) => clients === 0);
      assert.deepEqual(missing, [], `${scenario}`);
    }
  }
});

Deno.test("drawShape() generates both group protocols", () => {
  const protocols = new Set(shapesOf("ambushes").map(({ groupProtocol }) => groupProtocol));
  assert.deepEqual(protocols, new Set(["classic", "consumer"]));
});
