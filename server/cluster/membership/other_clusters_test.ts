import assert from "node:assert/strict";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { silentLogger } from "../../../world/mod.ts";
import { BackgroundJobs } from "../../common/mod.ts";
import {
  ClaimKind,
  HandshakeRejectedError,
  type Hello,
  PeerUnavailableError,
  RejectionCode,
} from "../../rpc/mod.ts";
import { watchForOtherClusters } from "./other_clusters.ts";
import { type AcceptanceView, admit, SELF_TEXT } from "./peer_acceptance.ts";

function rejection(code: RejectionCode, reason: string): Error {
  return new HandshakeRejectedError(reason, { code, reason, isAuthenticated: false });
}

const SELF = rejection(RejectionCode.sameId, SELF_TEXT);
const OTHER = rejection(RejectionCode.otherCluster, "node 1 belongs to cluster a, node 2 to b");

/** Returns the rejection by a node that has another cluster password. */
function wrongPassword(clusterId: string | null): Error {
  const view = fake<AcceptanceView>({ nodeId: 2, clusterId, needsPassword: true });
  const claim = { kind: ClaimKind.password, endS: 0 };
  const hello = fake<Hello>({ nodeId: 1, clusterId: "a", claim, isAuthenticated: false });
  const acceptance = admit(view, hello, "incoming");
  assert.ok("reject" in acceptance);
  return rejection(acceptance.code ?? RejectionCode.notNow, acceptance.reject);
}

/** Watches one address, whose calls fail with the results of `respond`, for a minute. */
async function watch(respond: (nowMs: number) => Error) {
  const clock = new SimClock();
  const jobs = new BackgroundJobs({ clock, logger: silentLogger });
  const peers = {
    nodeIds: () => [],
    addressOf: () => undefined,
    callAddress: () => Promise.reject(respond(clock.nowMs())),
  };
  const deps = { clock, jobs, peers, lastSighting: () => null };
  const job = watchForOtherClusters(deps, [{ host: "a", port: 6000 }]);
  await clock.runFor(61_000);
  const { failures, state } = job.report;
  job.stop();
  return { failures, state };
}

Deno.test("watchForOtherClusters() finds a cluster that the first call of a probe never reaches", async () => {
  let lastMs = -1;
  const { state } = await watch((nowMs) => {
    const isFirst = nowMs !== lastMs;
    lastMs = nowMs;
    return isFirst ? SELF : OTHER;
  });
  assert.equal(state, "failing");
});

Deno.test("watchForOtherClusters() keeps its report while a balancer briefly hides the cluster", async () => {
  const { state } = await watch((nowMs) => nowMs > 20_000 && nowMs < 45_000 ? OTHER : SELF);
  assert.equal(state, "failing");
});

Deno.test("watchForOtherClusters() reports a cluster with another password", async () => {
  assert.equal((await watch(() => wrongPassword("b"))).state, "failing");
});

Deno.test("watchForOtherClusters() reports no address that has no other cluster", async () => {
  const errors = [
    SELF,
    new PeerUnavailableError("connection refused"),
    rejection(RejectionCode.noCluster, "node 2 has not joined a cluster yet: retry later"),
    rejection(RejectionCode.removed, "node 1 was removed"),
    rejection(RejectionCode.notNow, "node 1 has an outdated cluster secret"),
    wrongPassword(null),
  ];
  for (const error of errors) assert.equal((await watch(() => error)).failures, 0, error.message);
});
