/**
 * Planted bugs (`planted/bugs.ts`) for the TypeScript client's workers. A directed test detects
 * each.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const WORKER = "client/queues/queue_worker.ts";

/** Creates a bug. `filter` is a substring of the name of the test that detects it. */
function workerBug(rule: string, filter: string, ...edits: Edit[]): PlantedBug {
  const test = { file: "tests/sim/queues/queue_workers_test.ts", filter };
  return { rule, edits, scenario: null, test, seedsMax: 1 };
}

/** The planted bugs of this file, by name. */
export const PLANTED_WORKER_BUGS: Readonly<Record<string, PlantedBug>> = {
  stopDropsTake: workerBug("J1: a stop waits for a take request in flight", "hundred deployments", {
    file: WORKER,
    from: "const isBusy = this.#isTaking || ",
    to: "const isBusy = ",
  }),
  closeSkipsWorkers: workerBug("J1: close() waits for handlers", "close() waits for handlers", {
    file: "client/calls/running_workers.ts",
    from: "return Promise.all([...this.#workers].map((worker) => worker.close()));",
    to: "for (const worker of this.#workers) worker.stop();\n    return null;",
  }),
  lastAttemptPrefetched: workerBug(
    "J2: a last attempt is never prefetched",
    "dead-lettered: 1 attempts",
    {
      file: WORKER,
      from: "    this.#releaseUnstarted(all.filter(isLeftOver));\n",
      to: "",
    },
    {
      file: WORKER,
      from: "this.#maxAttempts > 1 ? this.#prefetch.count : 0",
      to: "this.#prefetch.count",
    },
  ),
  lastResultUnconfirmed: workerBug(
    "J2: the result of a last attempt is confirmed first",
    "result was lost",
    {
      file: WORKER,
      from: "      if (taken.isLastAttempt) lastResults.push(result);\n",
      to: "",
    },
  ),
  lastAttemptInCompany: workerBug("J2: no job starts during a last retry", "2 attempts, 10", {
    file: WORKER,
    from: "if (taken.needsIsolation) this.#pauseFor",
    to: "if (false) this.#pauseFor",
  }),
  lostResultUnreported: workerBug("J3: a lost result is reported", "late result", {
    file: WORKER,
    from: "        if (error !== null) this.#errors.report(error);\n",
    to: "",
  }),
};
