import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import type { Clock } from "../../world/mod.ts";
import { UnavailableError } from "../common/mod.ts";
import { ConnectionGuard } from "./connection_guard.ts";

const BUG = new TypeError("planted");

function bug(): never {
  throw BUG;
}

function setUp() {
  const events: unknown[] = [];
  const tasks: (() => void)[] = [];
  const soon = (task: () => void) => {
    tasks.push(task);
  };
  const clock = fake<Clock>({ soon, after: (_ms, task) => (soon(task), { cancel() {} }) });
  const report = (error: unknown) => events.push(error);
  const close = () => events.push("closed");
  return { events, tasks, guard: new ConnectionGuard({ clock, report, close }) };
}

const ESCAPES: Readonly<Record<string, (guard: ConnectionGuard) => unknown>> = {
  "a timer": (guard) => guard.after(5, bug),
  "the next turn": (guard) => guard.soon(bug),
  "a listener": (guard) => guard.wrap(bug)(),
  "an async listener": (guard) => guard.wrap(() => Promise.reject(BUG))(),
  "a detached promise": (guard) => guard.detach(Promise.reject(BUG)),
};

for (const [name, run] of Object.entries(ESCAPES)) {
  Deno.test(`ConnectionGuard reports an exception in ${name} and closes the connection`, async () => {
    const { events, guard, tasks } = setUp();
    run(guard);
    for (const task of tasks) assert.doesNotThrow(task);
    await Promise.resolve();
    assert.deepEqual(events, [BUG, "closed"]);
  });
}

Deno.test("ConnectionGuard.reportIfBug() detects a bug that is the cause of an expected error", () => {
  const { events, guard } = setUp();
  guard.reportIfBug(new UnavailableError("no leader"));
  guard.reportIfBug(new UnavailableError("no leader", { cause: BUG }));
  assert.deepEqual(events, [BUG]);
});
