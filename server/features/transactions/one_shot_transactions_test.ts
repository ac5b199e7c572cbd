import assert from "node:assert/strict";
import { RealClock } from "../../../world/real/mod.ts";
import { OutcomeUnknownError, ProducerFencedError, UnavailableError } from "../../common/mod.ts";
import { type OneShotTransaction, OneShotTransactions } from "./one_shot_transactions.ts";

const TRANSACTION: OneShotTransaction = {
  key: null,
  owner: "a/b",
  batches: [{ partition: "out", pack: () => new Uint8Array(1) }],
  group: { name: "g", positions: [{ partition: "in", topicId: null, from: null, to: 1 }] },
  resultOf: (offsets) => `${offsets}`,
};

/** Records each step. `failures` maps a step to the error that its first call throws. */
function nodeWith(failures: Record<string, Error>) {
  const steps: string[] = [];
  const step = <T>(name: string, result: T) => {
    steps.push(name);
    const error = failures[name];
    delete failures[name];
    return error === undefined ? Promise.resolve(result) : Promise.reject(error);
  };
  const transactions = new OneShotTransactions({
    nodeId: 2,
    clock: new RealClock(),
    timeoutMsMax: () => 1000,
    calls: {
      init: (id) => step(id, { transactionalId: id, producerId: 1n, epoch: 0, result: null }),
      addOffsets: () => step("offsets", undefined),
      end: (producer, { isCommit }) => step(isCommit ? "commit" : "abort", producer),
    },
    append: () => step("append", 7),
    endOf: () => Promise.resolve(1),
  });
  return {
    steps,
    commit: (key: string | null = null) => transactions.commit({ ...TRANSACTION, key }),
  };
}

Deno.test("OneShotTransactions.commit() adds offsets first, and scopes keys by user", async () => {
  const { commit, steps } = nodeWith({});
  assert.equal(await commit("c"), "7");
  assert.deepEqual(steps, ["$http/a%2Fb/c", "offsets", "append", "commit"]);
});

Deno.test("OneShotTransactions.commit() aborts after an append with an unknown outcome", async () => {
  const { commit, steps } = nodeWith({ append: new OutcomeUnknownError("lost") });
  await assert.rejects(commit(), UnavailableError);
  assert.equal(steps.at(-1), "abort");
});

Deno.test("OneShotTransactions.commit() reports an unknown outcome for any error in the commit", async () => {
  for (const error of [new UnavailableError("away"), new ProducerFencedError("fenced")]) {
    await assert.rejects(nodeWith({ commit: error }).commit(), OutcomeUnknownError);
  }
});

Deno.test("OneShotTransactions.commit() reuses an id only if it is free and has not failed", async () => {
  const { commit, steps } = nodeWith({ append: new UnavailableError("away") });
  await commit().catch(() => {});
  await commit();
  await Promise.all([commit(), commit()]);
  const numbers = steps.flatMap((step) => /^\$node\/a%2Fb\/2\/(\d)$/.exec(step)?.[1] ?? []);
  assert.deepEqual(numbers, ["1", "2", "2", "3"]);
});
