import assert from "node:assert/strict";
import fc from "fast-check";
import { Topology } from "./topology.ts";
import { chooseVoters } from "./voters.ts";

/** Returns the zones or hosts of the voters chosen among nodes 1, 2, … */
function votersIn(names: string, key: "zone" | "machine" = "zone"): string {
  const nodes = [...names].map((name, i) => ({ id: i + 1, zone: "z", [key]: name }));
  const voters = chooseVoters(new Topology(nodes), nodes.map(({ id }) => id));
  return voters.map((id) => names[id - 1]).sort().join("");
}

Deno.test("chooseVoters() leaves a majority outside each zone, with as many voters as that allows", () => {
  for (const key of ["zone", "machine"] as const) {
    assert.equal(votersIn("aabbcc", key), "aabbcc");
    assert.equal(votersIn("aaaabbbbcccc", key), "aaabbcc");
    assert.equal(votersIn("aaaabbc", key), "aabbc");
    assert.equal(votersIn("aabc", key), "abc");
    assert.equal(votersIn("aaaaabbb", key), "aaaabbb");
    assert.equal(votersIn("aaaaa", key), "aaaaa");
  }
});

Deno.test("chooseVoters() keeps its choice regardless of which voter is the leader", async () => {
  const place = fc.record({
    zone: fc.constantFrom(..."abcd", undefined),
    machine: fc.constantFrom(..."123"),
  });
  await fc.assert(
    fc.property(fc.array(place, { minLength: 1, maxLength: 14 }), (places) => {
      const nodes = places.map((each, i) => ({ ...each, id: i + 1 }));
      const topology = new Topology(nodes);
      const ids = nodes.map(({ id }) => id);
      const voters = chooseVoters(topology, ids).sort((a, b) => a - b);
      for (const leader of voters) {
        const again = chooseVoters(topology, [...new Set([leader, ...voters, ...ids])]);
        assert.deepEqual(again.sort((a, b) => a - b), voters);
      }
    }),
    { numRuns: 500 },
  );
});
