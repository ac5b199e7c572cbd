import assert from "node:assert/strict";
import { encodeOffsetKey, findOffsetKeys } from "./offset_record.ts";

Deno.test("findOffsetKeys() skips names with control characters or invalid UTF-8", () => {
  const key = encodeOffsetKey({ groupId: "größe 1", partition: { name: "t", topicEpoch: 1 } });
  const groupsIn = (bytes: Uint8Array) => [...findOffsetKeys(bytes)].map(({ groupId }) => groupId);
  assert.deepEqual(groupsIn(key), ["größe 1"]);
  for (const byte of [0x00, 0x1b, 0x7f, 0xff]) assert.deepEqual(groupsIn(key.with(-1, byte)), []);
});
