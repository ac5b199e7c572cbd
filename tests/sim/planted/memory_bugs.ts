/**
 * Planted bugs (`planted/bugs.ts`) for the memory budget.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const ADMISSION = "server/protocols/memory_gate.ts";
const ADMISSION_TEST = "tests/sim/memory/memory_gate_test.ts";
const TIGHT_TEST = "tests/sim/memory/tight_memory_test.ts";
const REUSE_TEST: [string, string] = ["tests/sim/memory/buffer_reuse_test.ts", "only its own"];
const GROUP_QUOTAS = "server/features/groups/group_quotas.ts";
const GROUP_TEST = "tests/sim/memory/group_memory_test.ts";
const HANG_UP_TEST: [string, string] = [
  "tests/sim/memory/storage_quota_test.ts",
  "client disconnects",
];

function tested(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test: { file, filter } };
}

/** The planted bugs of this file, by name. */
export const PLANTED_MEMORY_BUGS: Readonly<Record<string, PlantedBug>> = {
  routesNotAdmitted: tested(
    "Y1: every request passes the memory gate",
    [ADMISSION_TEST, "before its route runs"],
    {
      file: "server/protocols/http/app.ts",
      from: "if (rejection === null && isServed) await admitMemory(context);",
      to: "",
    },
  ),
  droppedJobStaysLeased: tested("Y1: a queue message that gets no memory is returned", [
    ADMISSION_TEST,
    "loses no delivery attempt",
  ], {
    file: ADMISSION,
    from: "void queues.giveBack(request, acquired)",
    to: "void acquired",
  }),
  joinKeepsEstimate: tested(
    "Y6: a waiting JoinGroup holds nothing that the other members need",
    [TIGHT_TEST, "Every request"],
    {
      file: "server/protocols/kafka/kafka_session.ts",
      from: "this.#memoryGate.onCharged();",
      to: "",
    },
  ),
  longPollKeepsEstimate: tested(
    "Y6: a long poll holds no working memory",
    [TIGHT_TEST, "Idle long polls"],
    { file: ADMISSION, from: "    this.onCharged();\n", to: "" },
  ),
  uploadReservesAhead: tested(
    "Y7: a request reserves memory as its bytes arrive",
    [TIGHT_TEST, "Slow uploads"],
    {
      file: "server/protocols/large_request.ts",
      from: "Math.min(claimBytes, aheadBytes)",
      to: "claimBytes",
    },
  ),
  slowReaderGetsFullResponse: tested(
    "Y7: a slow client gets small responses",
    [TIGHT_TEST, "Slow consumers"],
    { file: "server/protocols/response_memory.ts", from: ", this.#window.bytes)", to: ")" },
  ),
  unsentBufferReused: tested("Y8: a response owns its buffers until they are sent", REUSE_TEST, {
    file: "server/protocols/kafka/response_buffers.ts",
    from: " || buffers.has(buffer)",
    to: "",
  }),
  staleBytesSent: tested("Y8: a response sends only bytes that it wrote", REUSE_TEST, {
    file: "server/common/buffer_pool.ts",
    from: "return lease;",
    to: "return { ...lease, bytes: new Uint8Array(lease.bytes.buffer) };",
  }),
  noHeadroomForGroups: tested("Y4: existing groups continue when new ones are rejected", [
    GROUP_TEST,
    "idle group",
  ], {
    file: GROUP_QUOTAS,
    from: "this.#shares.capacityTo(purpose, owner, quota)",
    to: "this.#shares.capacityFor(owner, quota)",
  }),
  hangUpFreesBody: tested(
    "Y5: a disconnect doesn't free a running request's memory",
    HANG_UP_TEST,
    {
      file: "server/protocols/http/http_server.ts",
      from: "closed.then(() => request.end())",
      to: "closed.then(() => body.release())",
    },
  ),
  hangUpFreesConnection: tested("Y5: a disconnect doesn't free its connection slot", HANG_UP_TEST, {
    file: "server/protocols/http/common/http_session.ts",
    from: "await this.#responded;",
    to: "",
  }),
};
