import assert from "node:assert/strict";
import { fake } from "../../../../tests/helpers/fake.ts";
import type { Broker } from "../../../broker/mod.ts";
import {
  INITIAL_EPOCH,
  type NodeShareSessions,
  SHARE_SESSIONS_MAX,
  ShareSessions,
} from "./share_sessions.ts";

/** Opens sessions until one is rejected. Returns the number of open sessions and the error. */
function openAll(user: string, connection: () => ShareSessions): [number, string] {
  const broker = fake<Broker>({ queues: { workerOf: () => user } });
  for (let count = 0;; count++) {
    try {
      connection().mustFind(
        { groupId: "g", memberId: `${count}`, shareSessionEpoch: INITIAL_EPOCH },
        broker,
      );
    } catch (error) {
      return [count, (error as Error).message];
    }
  }
}

Deno.test("ShareSessions enforces limits per connection and per node, and a fair share per user", () => {
  const one = new ShareSessions(new Map());
  assert.equal(openAll("", () => one)[0], 4);
  const all: NodeShareSessions = new Map();
  const connect = () => new ShareSessions(all);
  const [first, rejection] = openAll("greedy", connect);
  assert.deepEqual([first, openAll("next", connect)[0]], [1333, 444]);
  assert.match(rejection, /greedy has reached its limit of 1333 share sessions/);
  assert.match(openAll("", connect)[1], /limit reached: 2000 per node/);
  assert.equal(all.size, SHARE_SESSIONS_MAX);
});
