/**
 * The planted bugs (`planted_bugs.ts`) of the rules of queues. Random faults seldom hit the moment between an
 * acknowledgement and its commit, or a leader that comes back: `queues_test.ts` has these situations.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const STATE = "server/queues/queue_state.ts";
const QUEUE = "server/queues/led_queue.ts";
const PARTITION = "server/queues/partition_queues.ts";

function bug(rule: string, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: "queues", seedsMax: 30 };
}

/** By name. */
export const PLANTED_QUEUE_BUGS: Readonly<Record<string, PlantedBug>> = {
  takenNotRecorded: bug("a record has all that isn't finished", {
    file: "server/queues/queue_record.ts",
    from: "    writeRuns(writer, runs, at);",
    to: "    writeRuns(writer, runs.filter(({ lease }) => lease === null), at);",
  }),
  leasesEndAtRollover: bug("a leader that stays keeps its leases", {
    file: PARTITION,
    from: "?.mayHaveLost) this.#segment++;",
    to: "?.mayHaveLost) this.#segment += 0;",
  }),
  finishedBeforeLetter: bug("a dead letter is committed before its message is finished", {
    file: QUEUE,
    from: "    await partition.commit();\n    if (settings.hasDeadLetters) {",
    to:
      "    for (const run of dying) state.bury(run.first, run, null);\n    if (settings.hasDeadLetters) {",
  }),
  letterWithoutDate: bug("a message that dies again gets another letter", {
    file: "server/queues/dead_letters.ts",
    from: " ${offset} ${run.dateMs}`",
    to: " ${offset}`",
  }),
  delayNotStored: bug("the dates of delays outlive the leader", {
    file: "server/queues/queue_record.ts",
    from: "DYING : dateMs > at.dateMs ? DELAYED : DUE;",
    to: "DYING : DUE;",
  }),
  delayedSkipped: bug("a queue passes a message only as that enters its list", {
    file: STATE,
    from: "        this.#insert(stored.runs.length,",
    to: "        if (!isLater) this.#insert(stored.runs.length,",
  }),
  queuesTrimmed: bug("the segment with the last queues stays until a later one has them", {
    file: "server/replication/leader/segments.ts",
    from: "await segment.queues.carryOver();",
    to: "await undefined;",
  }),
};
