import assert from "node:assert/strict";
import { CLOSED_KEPT_MS, LONG_SENDS_MAX, LongSends, UNSENT_BYTES_MAX } from "./long_sends.ts";

/** All places are taken, by the sockets from 0 on. None has sent anything. */
function full() {
  const unsent = Array<number>(LONG_SENDS_MAX + 2).fill(UNSENT_BYTES_MAX + 1), time = { ms: 0 };
  const sends = new LongSends({ nowMs: () => time.ms }, (fd) => unsent[fd]!);
  for (let fd = 0; fd < LONG_SENDS_MAX; fd++) assert(sends.allows(fd));
  return { sends, time, unsent };
}

Deno.test("LongSends allows another socket only when one holds no more than all may", () => {
  const { sends, unsent } = full();
  assert.deepEqual([sends.allows(LONG_SENDS_MAX), sends.allows(3)], [false, true]);
  unsent[3] = UNSENT_BYTES_MAX;
  assert(sends.allows(LONG_SENDS_MAX));
  assert.deepEqual([sends.allows(LONG_SENDS_MAX + 1), sends.allows(3)], [false, false]);
});

Deno.test("LongSends counts a closed socket while the system may keep its bytes", () => {
  const { sends, time, unsent } = full();
  sends.recordClose(3);
  sends.recordClose(LONG_SENDS_MAX); // it had no place
  time.ms = CLOSED_KEPT_MS - 1;
  assert(!sends.allows(3), "the number is another socket's now");
  time.ms++;
  assert(sends.allows(3));
  unsent[4] = 0;
  sends.recordClose(4);
  assert(sends.allows(LONG_SENDS_MAX));
});
