import assert from "node:assert/strict";
import { testSeeds } from "../../../tests/helpers/world/mod.ts";
import { SeededRandom } from "../../../tests/sim/world/mod.ts";
import { failureTimeoutsOf } from "../../common/mod.ts";
import { EchoRates } from "./echo_rate.ts";

const PEER_BYTES_PER_MS = 20_000;

/** Returns the slowdown of a node whose echoes take `echoMsOf(bytes)`. */
function slowdownWith(echoMsOf: (bytes: number) => number): Promise<number> {
  let nowMs = 0;
  const theirs = new TextEncoder().encode(JSON.stringify({ bytesPerMs: PEER_BYTES_PER_MS }));
  return new EchoRates({
    clock: { nowMs: () => nowMs },
    timeouts: failureTimeoutsOf(1000),
    peers: {
      addressOf: () => ({ host: "peer", port: 1 }),
      callAddress: (_address, _method, body) => {
        nowMs += echoMsOf(body.length);
        return Promise.resolve(theirs);
      },
    },
  }).slowdown(2, 3);
}

Deno.test("EchoRates.slowdown() doesn't mistake the delays of a busy host for a slow link", async () => {
  for (const seed of testSeeds(500)) {
    const random = new SeededRandom(seed);
    const slowdown = await slowdownWith((bytes) =>
      random.between(5, 300) + bytes / PEER_BYTES_PER_MS
    );
    assert.ok(slowdown < 10, `seed ${seed}: ${slowdown}`);
  }
});

Deno.test("EchoRates.slowdown() finds a slow link at any rate", async () => {
  for (const bytesPerMs of [10, 50, 300, 1500]) {
    const slowdown = await slowdownWith((bytes) => 5 + bytes / bytesPerMs);
    assert.equal(Math.round(PEER_BYTES_PER_MS / slowdown), bytesPerMs);
  }
});
