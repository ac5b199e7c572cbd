import assert from "node:assert/strict";
import { GroupWork } from "./group_work.ts";

/**
 * Returns a group in which `a` has processed offsets 0 to 4 of partition 0, and has committed
 * offset 3.
 */
function groupWith(next: string): GroupWork {
  const work = new GroupWork();
  work.assigned("a", 0);
  for (let offset = 0; offset < 5; offset++) work.handled("a", 0, offset);
  work.committed(0, 3);
  work.assigned(next, 0);
  return work;
}

Deno.test("GroupWork allows a redelivery only after the previous consumer has crashed", () => {
  const work = groupWith("b");
  work.handled("b", 0, 3);
  assert.match(work.failures.join(), /offset 3 .* again, and a is alive/);
  work.excuse("a");
  for (const offset of [4, 5]) work.handled("b", 0, offset);
  assert.deepEqual(work.failures, []);
  assert.deepEqual([work.count, work.repeated], [6, 2]);
  // `a` hasn't noticed yet that it lost the partition.
  work.handled("a", 0, 5);
  assert.deepEqual(work.failures, []);
});

Deno.test("GroupWork detects skipped messages, and redeliveries of committed messages", () => {
  const late = groupWith("b");
  late.handled("b", 0, 6);
  assert.deepEqual(late.failures, ["no member processed offset 5 of partition 0"]);
  late.handled("a", 0, 5); // a delayed report
  assert.deepEqual(late.failures, []);
  const early = groupWith("b");
  early.excuse("a");
  early.handled("b", 0, 2);
  assert.match(early.failures.join(), /offset 2 .* again, after 3 was committed$/);
  const jumping = groupWith("b");
  jumping.handled("b", 0, 5);
  jumping.handled("b", 0, 7);
  assert.match(jumping.failures.join(), /offset 7 .* after 5,/);
  jumping.handled("c", 0, 6);
  assert.match(jumping.failures.join(), /c processed offset 6 .* which is not assigned to it/);
});
