import assert from "node:assert/strict";
import { TurnTasks } from "./turn_tasks.ts";

Deno.test("TurnTasks batches the tasks of a turn, and defers newly added ones to the next turn", () => {
  const scheduler: (() => void)[] = [];
  const tasks = new TurnTasks({
    soon: (task) => {
      scheduler.push(task);
    },
  });
  const done: string[] = [];
  const add = (name: string, next?: string) =>
    tasks.add({
      endTurn: () => {
        done.push(name);
        if (next !== undefined) add(next);
      },
    });
  add("a", "c");
  add("b");
  assert.equal(scheduler.length, 1);
  scheduler.shift()!();
  assert.deepEqual(done, ["a", "b"]);
  scheduler.shift()!();
  assert.deepEqual(done, ["a", "b", "c"]);
  assert.equal(scheduler.length, 0);
});
