import assert from "node:assert/strict";
import { TurnBudget } from "./turn_budget.ts";

Deno.test("TurnBudget lets so many begin in each turn, in the order of their calls", async () => {
  const turn: (() => void)[] = [];
  const budget = new TurnBudget({ soon: (task) => turn.push(task) }, 2);
  const begun: number[] = [];
  const begin = (number: number) => Promise.resolve(budget.take()).then(() => begun.push(number));
  const settle = () => new Promise((resolve) => setTimeout(resolve));
  const endTurn = () => {
    for (const task of turn.splice(0)) task();
    return settle();
  };
  for (const number of [1, 2, 3, 4, 5]) begin(number);
  await settle();
  assert.deepEqual(begun, [1, 2]);
  begin(6);
  await endTurn();
  assert.deepEqual(begun, [1, 2, 3, 4]);
  await endTurn();
  assert.deepEqual(begun, [1, 2, 3, 4, 5, 6]);
  await endTurn();
  assert.deepEqual(turn, [], "an idle budget needs no turns");
  assert.equal(budget.take(), undefined);
});
