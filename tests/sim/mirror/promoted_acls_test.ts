import assert from "node:assert/strict";
import { type AclBinding, aclsText } from "../../../server/common/mod.ts";
import { decodeSnapshot, encodeSnapshot } from "../../../server/metadata/snapshot.ts";
import { ClusterPair, MIRROR } from "./cluster_pair.ts";

const TEAM = [
  "all topic t*",
  "read group g",
  "read topic *",
  "write topic t",
  "write transactionalId x",
];
const OTHER = ["read group h", "read topic u"];

function aclOf(text: string): AclBinding {
  const [operation, resource, name] = text.split(" ");
  return {
    operation,
    resource,
    name: name!.replace("*", ""),
    isPrefix: name!.endsWith("*"),
  } as AclBinding;
}

/** Mirrors the topics t and u with their ACLs, and promotes t. */
async function setUp(seed: string) {
  const pair = await ClusterPair.start(seed);
  const { source, target } = pair;
  const alter = async (side: typeof source, change: "add" | "remove") => {
    for (
      const [user, texts] of Object.entries({
        team: TEAM,
        other: OTHER,
        viewer: ["describe topic t", "read group h"],
      })
    ) {
      await side.administer(({ users }) => users.alterAcls(user, { [change]: texts.map(aclOf) }));
    }
    await target.clock.runFor(12_000);
  };
  await source.administer((broker) => broker.createTopic("u", { partitions: 1, settings: {} }));
  await pair.startMirror({ copiesAcls: true });
  await alter(source, "add");
  await target.administer(({ mirrors }) =>
    mirrors.promote({ name: MIRROR, topics: ["t"], isForced: false })
  );
  const state = target.machines[0]!.node!.inspect().metadata;
  const aclsOf = (user: string) =>
    state.users.acls.get(user)?.map((acl) => aclsText([acl])).sort() ?? [];
  return { aclsOf, alter, pair, state };
}

Deno.test("A revocation in the source leaves the rights on promoted topics, and no others", async () => {
  const { aclsOf, alter, pair } = await setUp("source revokes");
  await alter(pair.source, "remove");
  assert.deepEqual(aclsOf("team"), [
    "all topic t*",
    "read group g",
    "read topic t",
    "write topic t",
    "write transactional-id x",
  ]);
  assert.deepEqual([aclsOf("other"), aclsOf("viewer")], [[], ["describe topic t"]]);
  await alter(pair.source, "add");
  assert.ok(aclsOf("team").includes("read topic *"));
  pair.finish();
});

Deno.test("A mirror doesn't undo a local revocation after a promotion", async () => {
  const { aclsOf, alter, pair, state } = await setUp("operator revokes");
  await alter(pair.target, "remove");
  assert.deepEqual([aclsOf("team"), aclsOf("other")], [[], OTHER]);
  assert.deepEqual(decodeSnapshot(encodeSnapshot(state)).mirrors, state.mirrors);
  await alter(pair.source, "remove");
  assert.deepEqual(aclsOf("team"), []);
  pair.finish();
});

Deno.test("A revoked prefix doesn't cover a topic that was mirrored after the promotion", async () => {
  const { aclsOf, alter, pair } = await setUp("later topic");
  await pair.source.administer((broker) =>
    broker.createTopic("t2", { partitions: 1, settings: {} })
  );
  await pair.until(({ topics }) => topics.some(({ name }) => name === "t2"));
  await alter(pair.source, "remove");
  assert.deepEqual(aclsOf("team").filter((text) => text.startsWith("all")), ["all topic t"]);
  pair.finish();
});
