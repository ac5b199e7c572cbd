import { deepStrictEqual, rejects } from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import type { WalrusClient } from "../../client/mod.ts";
import type { ClusterProblem, Group } from "../../server/protocols/http/api.ts";
import { type Output, painterFor } from "../common/mod.ts";
import { checkCluster, type CheckOptions } from "./check.ts";

const JOBS = [
  { node: 1, name: "scrub", state: "ok", lastSuccess: "T1", lastError: null },
  { node: 2, name: "scrub", state: "ok", lastSuccess: null, lastError: { time: "T2", text: "no" } },
];

/**
 * Runs `check`. Each response has the given problems, or fails. Returns the exit code and output.
 */
async function check(
  answers: (ClusterProblem[] | Error)[],
  withinMs = 0,
  { groups = [], ...options }: Partial<CheckOptions> & { groups?: Partial<Group>[] } = {},
): Promise<[code: number, said: string]> {
  const client = fake<WalrusClient>({
    address: null,
    http: (request: string) => {
      if (request.startsWith("GET /v1/groups")) return Promise.resolve({ groups, next: null });
      const problems = answers.shift()!;
      if (problems instanceof Error) return Promise.reject(problems);
      const nodes = [1, 2].map((id) => ({ id, version: "0.1.0", build: "1a2b" }));
      const cluster = { nodes, problems, segmentCount: 3, topicCount: 1 };
      return Promise.resolve({ ...cluster, backgroundJobs: JOBS });
    },
  });
  let said = "";
  const out = (text: string) => {
    said += text;
  };
  const output = fake<Output>({ out, paint: painterFor(false) });
  const endMs = performance.now() + withinMs;
  const { signal } = new AbortController();
  return [await checkCluster(client, { ...options, endMs, output, signal }), said];
}

const BUILD =
  "     Walrus 0.1.0 (1a2b) on nodes 1, 2\n     With two nodes, a restart may interrupt all topics\n";
const HEALTHY = BUILD + "OK   2 nodes, 1 topic, 3 segments: all live and fully replicated\n";
const NOTE = { severity: "note", text: "t: may have lost messages", advice: "Look" } as const;
const ERROR = { severity: "error", text: "node 2 is down.", advice: "Start it" } as const;

Deno.test("checkCluster() prints problems, and fails unless they are only notes", async () => {
  deepStrictEqual(await check([[]]), [0, HEALTHY]);
  deepStrictEqual(await check([[NOTE]]), [0, `NOTE t: may have lost messages. Look\n${HEALTHY}`]);
  const both = "BAD  node 2 is down. Start it\nNOTE t: may have lost messages. Look\n";
  deepStrictEqual(await check([[ERROR, NOTE]]), [1, both]);
});

Deno.test("checkCluster() notes a stuck group, and passes", async () => {
  const groups = [{ name: "a", problem: null }, { name: "b c", problem: "stuck" }] as const;
  const note =
    "NOTE group b%20c is stuck. To find the message, run walrus cli groups describe 'b c'\n";
  deepStrictEqual(await check([[]], 0, { groups: [...groups] }), [0, note + HEALTHY]);
});

Deno.test("checkCluster() retries until the deadline", async () => {
  deepStrictEqual(await check([new Error("starting"), [ERROR], []], 60_000), [0, HEALTHY]);
  await rejects(check([new Error("starting")]), /starting/);
});

Deno.test("checkCluster() fails if the cluster has fewer nodes than expected", async () => {
  deepStrictEqual(await check([[]], 0, { nodesMin: 2 }), [0, HEALTHY]);
  const [code, said] = await check([[]], 0, { nodesMin: 3 });
  deepStrictEqual([code, said.split(".")[0]], [1, "BAD  the cluster has 2 nodes, expected 3"]);
});

Deno.test("checkCluster() lists the last success and last error of each job", async () => {
  const table = [
    "NODE  JOB    STATE  LAST SUCCESS  LAST ERROR",
    "   1  scrub  ok     T1            -",
    "   2  scrub  ok     -             T2 no",
  ];
  deepStrictEqual(await check([[]], 0, { listsJobs: true }), [
    0,
    `${table.join("\n")}\n${HEALTHY}`,
  ]);
});

Deno.test("checkCluster() waits for a pending result, unless another problem fails the check", async () => {
  const pending = { ...ERROR, isPending: true };
  deepStrictEqual(await check([[pending, NOTE], []]), [0, HEALTHY]);
  deepStrictEqual((await check([[pending, ERROR], []]))[0], 1);
});
