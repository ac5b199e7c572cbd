import assert from "node:assert/strict";
import { fake } from "../../../../tests/helpers/fake.ts";
import type { Broker } from "../../../broker/mod.ts";
import {
  type NodeShareSessions,
  OPENS,
  SHARE_SESSIONS_MAX,
  ShareSessions,
} from "./share_sessions.ts";

/** Opens sessions until one is refused. Returns how many there are, and the error. */
function openAll(user: string, connection: () => ShareSessions): [number, string] {
  const broker = fake<Broker>({ queues: { workerOf: () => user } });
  for (let count = 0;; count++) {
    try {
      connection().mustFind(
        { groupId: "g", memberId: `${count}`, shareSessionEpoch: OPENS },
        broker,
      );
    } catch (error) {
      return [count, (error as Error).message];
    }
  }
}

Deno.test("ShareSessions has a bound for a connection and a node, and a share for each user", () => {
  const one = new ShareSessions(new Map());
  assert.equal(openAll("", () => one)[0], 4);
  const all: NodeShareSessions = new Map();
  const connect = () => new ShareSessions(all);
  const [first, refusal] = openAll("greedy", connect);
  assert.deepEqual([first, openAll("next", connect)[0]], [1333, 444]);
  assert.match(refusal, /greedy has 1333 sessions at this node, which is its share/);
  assert.match(openAll("", connect)[1], /a node has at most 2000 sessions/);
  assert.equal(all.size, SHARE_SESSIONS_MAX);
});
