import assert from "node:assert/strict";
import { parseAddress } from "../../../world/mod.ts";
import { HandshakeRejectedError, RejectionCode } from "../../rpc/mod.ts";
import { FounderElection } from "./founder_election.ts";
import { SELF_TEXT } from "./peer_acceptance.ts";

const HOSTS: Record<string, string[]> = {
  localhost: ["::1", "127.0.0.1"],
  db2: ["10.0.0.2"],
  all: ["10.0.0.2", "10.0.0.3"],
};

/** Node 1, at `10.0.0.1:6000`, lists only `dialed`. */
function electionOf(dialed: string) {
  const address = parseAddress(dialed)!;
  const election = new FounderElection(
    { nodeId: 1, isCandidate: false, address: () => ({ host: "10.0.0.1", port: 6000 }) },
    {
      addresses: [address],
      resolveHost: (host) =>
        host === "unknown" ? Promise.reject(new Error()) : Promise.resolve(HOSTS[host] ?? [host]),
    },
  );
  const record = (reason: string, code: RejectionCode = RejectionCode.noCluster) =>
    election.record(
      address,
      new HandshakeRejectedError("no", { reason, code, isAuthenticated: false }),
    );
  return { election, record };
}

const voteFrom = (address: string) => `node 2 says no (it is at ${address}); it waits for node 1`;

Deno.test("FounderElection counts a vote only from the advertised address or an alias", async () => {
  const cases: [dialed: string, advertised: string, isWon: boolean][] = [
    ["localhost:6001", "127.0.0.1:6001", true],
    ["127.0.0.1:6001", "localhost:6001", true],
    ["localhost:6001", "10.0.0.1:6001", true],
    ["db2:6000", "10.0.0.2:6000", true],
    ["10.0.0.2:6000", "db2:6000", true],
    ["localhost:6000", "10.0.0.2:6000", false],
    ["db2:7000", "db2:6000", false],
    ["all:6000", "db2:6000", false],
    ["unknown:6000", "db2:6000", false],
  ];
  for (const [dialed, advertised, isWon] of cases) {
    const { election, record } = electionOf(dialed);
    await record(voteFrom(advertised));
    assert.equal(election.isWon, isWon, `${dialed} for ${advertised}`);
  }
});

Deno.test("FounderElection distrusts an alias that has led to another node, or to this one", async () => {
  const earlier = [[voteFrom("db3:6000")], [SELF_TEXT, RejectionCode.sameId]] as const;
  for (const [reason, code] of earlier) {
    const { election, record } = electionOf("db2:6000");
    await record(reason, code);
    await record(voteFrom("10.0.0.2:6000"));
    assert.equal(election.isWon, false);
  }
});
