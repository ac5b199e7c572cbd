import assert from "node:assert/strict";
import { fairCap, Shares } from "./shares.ts";

Deno.test("Shares.capacityFor() leaves free capacity for any number of greedy owners", () => {
  const shares = new Shares(900);
  const taken = ["a", "b", "c", "d", "e"].map((owner) => {
    const room = shares.capacityFor(owner);
    shares.add(owner, room);
    assert.ok(shares.capacityFor(owner) <= 0, owner);
    return room;
  });
  assert.deepEqual(taken, [600, 200, 66, 22, 8]);
});

Deno.test("Shares.capacityFor() prefers a quota to the fair share, but never exceeds the free capacity", () => {
  const shares = new Shares(1000);
  shares.add("a", 700);
  assert.ok(shares.capacityFor("a") < 0);
  assert.equal(shares.capacityFor("a", 800), 100);
  assert.equal(shares.capacityFor("a", 5000), 300);
  assert.equal(shares.capacityFor("b", 10), 10);
  shares.add("a", -700);
  assert.deepEqual([shares.total, shares.usedBy("a"), shares.capacityFor("a")], [0, 0, 666]);
});

Deno.test("fairCap() caps only the largest owners", () => {
  assert.equal(fairCap([10, 20, 30], 60), Infinity);
  assert.equal(fairCap([500, 10, 200], 110), 50);
  assert.equal(fairCap([500, 10, 20], 110), 80);
});
