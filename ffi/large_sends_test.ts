import assert from "node:assert/strict";
import { CLOSED_LINGER_MS, LARGE_SENDS_MAX, LargeSends, UNSENT_BYTES_MAX } from "./large_sends.ts";

/** Fills all slots with sockets numbered from 0. None has sent any data. */
function full() {
  const unsent = Array<number>(LARGE_SENDS_MAX + 2).fill(UNSENT_BYTES_MAX + 1);
  const time = { ms: 0 };
  const sends = new LargeSends({ nowMs: () => time.ms }, (fd) => unsent[fd]!);
  for (let fd = 0; fd < LARGE_SENDS_MAX; fd++) assert(sends.allows(fd));
  return { sends, time, unsent };
}

Deno.test("LargeSends admits another socket only when one has drained to the normal limit", () => {
  const { sends, unsent } = full();
  assert.deepEqual([sends.allows(LARGE_SENDS_MAX), sends.allows(3)], [false, true]);
  unsent[3] = UNSENT_BYTES_MAX;
  assert(sends.allows(LARGE_SENDS_MAX));
  assert.deepEqual([sends.allows(LARGE_SENDS_MAX + 1), sends.allows(3)], [false, false]);
});

Deno.test("LargeSends counts a closed socket while the kernel may still buffer its data", () => {
  const { sends, time, unsent } = full();
  sends.recordClose(3);
  sends.recordClose(LARGE_SENDS_MAX); // This socket had no slot.
  time.ms = CLOSED_LINGER_MS - 1;
  assert(!sends.allows(3), "the number is another socket's now");
  time.ms++;
  assert(sends.allows(3));
  unsent[4] = 0;
  sends.recordClose(4);
  assert(sends.allows(LARGE_SENDS_MAX));
});
