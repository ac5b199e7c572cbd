// UP5, for the frozen releases whose metadata version this build converts.
import assert from "node:assert/strict";
import { grantedAclsOf } from "../../server/auth/callers.ts";
import { UserAcls } from "../../server/auth/user_acls.ts";
import { METADATA_FORMAT_MIN } from "../../server/common/metadata_version.ts";
import {
  type AclBinding,
  ANONYMOUS,
  BASIC_OPERATIONS,
  EVERYONE,
  EXACT_ACLS_FORMAT,
  type Operation,
  RESOURCES,
} from "../../server/common/mod.ts";
import { MetadataState } from "../../server/metadata/mod.ts";
import { testEffort } from "../helpers/world/mod.ts";
import type { Site } from "../sim/bucket/site.ts";
import { sendHttp, sendHttpOn } from "../sim/clients/http_client.ts";
import { CLIENT_PORT } from "../sim/machine.ts";
import { frozenVersions, readFrozen } from "./releases.ts";
import { awaitLeaders, call, checkContents, USER } from "./stored/contents.ts";
import {
  type FrozenCluster,
  openCluster,
  restoreCluster,
  restoreFirstDirectory,
  type RestoreOptions,
  stoppedCluster,
} from "./stored/site.ts";

const CONVERSIONS = {
  "a restore of the bucket": restoreCluster,
  "a restore of the directory": async (frozen: FrozenCluster, options: RestoreOptions) =>
    openCluster(frozen, [await restoreFirstDirectory(frozen, options)]),
  // No encoder of the old version remains, so each node's state is changed in memory.
  "a start": async (frozen: FrozenCluster, { onPlan }: RestoreOptions) => {
    const { apply } = MetadataState.prototype;
    MetadataState.prototype.apply = function (command, changes) {
      const isConversion = command.kind === "raiseFormat" && this.format < command.format;
      if (isConversion) onPlan?.(this);
      return apply.call(this, command, changes);
    };
    return await openCluster(frozen).finally(() => MetadataState.prototype.apply = apply);
  },
};

/** The distance between the disk writes at which the power fails. The nightly tests try all. */
const CRASH_STRIDE = Math.ceil(17 / testEffort());

/** Sends a request to node 1 as its owner, once the node has had time to start. */
async function request(site: Site, line: string): Promise<{ status: number; text: string }> {
  await site.wait(15_000);
  const headers = { authorization: `Basic ${btoa(":owner-token")}` };
  const address = { host: "n1", port: CLIENT_PORT };
  const connecting = site.network.host("127.0.0.1").connect(address, { timeoutMs: 1000 });
  const sending = connecting.then((connection) => sendHttpOn(connection, { line, headers }));
  const { json, status } = await site.settle(line, sending);
  return { status, text: JSON.stringify(json) };
}

function topicAcl(operation: Operation, name: string): AclBinding {
  return { operation, resource: "topic", isPrefix: false, name };
}

/** Added to the frozen ACLs, in the form of versions 1 and 2. */
const OLD_ACLS: Record<string, AclBinding[]> = {
  [EVERYONE]: [topicAcl("read", "orders"), topicAcl("write", "shared")],
  [ANONYMOUS]: [topicAcl("write", "public")],
  [USER]: [
    ...BASIC_OPERATIONS.map((operation) => topicAcl(operation, "all")),
    ...BASIC_OPERATIONS.filter((each) => each !== "delete").map((each) => topicAcl(each, "most")),
    { ...topicAcl("write", ""), resource: "cluster" },
  ],
};

function rightsOf(acls: UserAcls): string[] {
  return RESOURCES.flatMap((resource) =>
    ["", "orders", "shared", "public", "all", "most"].flatMap((name) =>
      BASIC_OPERATIONS.filter((operation) => acls.may(operation, resource, name))
        .map((operation) => `${operation} ${resource} ${name}`)
    )
  );
}

for (const version of frozenVersions()) {
  const { format } = readFrozen(version, "formats");
  if (format >= METADATA_FORMAT_MIN) continue;
  const frozen = readFrozen(version, "cluster");

  for (const isLost of [false, true]) {
    const end = isLost ? "is declared lost" : "starts";
    Deno.test(`${version}: the conversion waits until a missing member ${end}`, async () => {
      const site = stoppedCluster(frozen);
      const [first, second] = site.machines;
      first!.settings = { localToken: "owner-token" };
      const remove = (id: number) => request(site, `DELETE /v1/nodes/${id}?acceptLoss=true`);
      first!.start();
      assert.match((await remove(3)).text, /waiting for a majority .*walrus serve/);
      second!.start();
      const { text } = await request(site, "GET /v1/topics");
      assert.match(text, /waiting for node 3: .*walrus cli nodes remove 3 --accept-loss/);
      assert.match((await remove(2)).text, /node 2 is still running/);
      const anonymous = sendHttp(site, { line: "DELETE /v1/nodes/3?acceptLoss=true" });
      assert.equal((await site.settle("the request ends", anonymous)).status, 403);
      assert.deepEqual([first!.state, second!.state], ["starting", "starting"]);
      if (isLost) {
        assert.equal((await remove(3)).status, 202);
        assert.equal((await request(site, "GET /v1/topics/orders/messages")).status, 200);
        return site.end();
      }
      await site.start();
      assert.deepEqual(await checkContents(site, frozen, "opened"), []);
    });
  }

  Deno.test(`${version}: a power loss at any disk write of the conversion loses nothing`, async () => {
    for (let crashStep = format % CRASH_STRIDE;; crashStep += CRASH_STRIDE) {
      const site = stoppedCluster(frozen);
      let step = 0;
      site.onDisk = () => {
        if (step++ === crashStep) site.machines.forEach((machine) => machine.crash());
      };
      for (const machine of site.machines) machine.start();
      await site.until("the start ends", () => site.machines.every((m) => m.state !== "starting"));
      if (step <= crashStep) return site.end();
      await site.start();
      // A node with a torn write may mark a segment as uncertain that a peer has just opened. It
      // stays so until it is sealed. A write would do that, but a restart keeps the contents.
      await site.wait(2000);
      if (site.machines.some(({ isCertain }) => !isCertain)) {
        site.end();
        await site.start();
      }
      assert.deepEqual(await checkContents(site, frozen, "opened"), [], `step ${crashStep}`);
    }
  });

  if (format >= EXACT_ACLS_FORMAT) continue;
  for (const [name, convert] of Object.entries(CONVERSIONS)) {
    Deno.test(`${version}: ${name} raises the version, and changes nobody's rights`, async () => {
      const clients = [ANONYMOUS, USER];
      let before: string[][] = [];
      const onPlan = (state: MetadataState) => {
        assert.equal(state.format, format);
        for (const [user, add] of Object.entries(OLD_ACLS)) {
          state.apply({ kind: "alterAcls", user, add, remove: [] }, []);
        }
        // At this version, the ACLs of `*` also apply without a login.
        before = clients.map((name) =>
          rightsOf(new UserAcls([name, EVERYONE].flatMap((each) => state.users.acls.get(each)!)))
        );
        assert.ok(before[0]!.includes("write topic shared"));
      };
      const site = await convert(frozen, { onPlan });
      await awaitLeaders(site);
      const rights = () => clients.map((name) => rightsOf(grantedAclsOf(site.metadata, name)));
      const readAnonymously = () =>
        site.settle("a read ends", sendHttp(site, { line: "GET /v1/topics/orders/messages" }));
      assert.equal(site.metadata.format, METADATA_FORMAT_MIN);
      assert.deepEqual(rights(), before);
      await call(site, (broker) => broker.finalizeUpgrade());
      assert.deepEqual(rights(), before);
      assert.equal((await readAnonymously()).status, 200);

      const remove = site.metadata.users.acls.get(ANONYMOUS)!;
      await call(site, ({ users }) => users.alterAcls(ANONYMOUS, { remove }));
      assert.deepEqual(rights(), [[], before[1]]);
      assert.equal((await readAnonymously()).status, 401);
      site.end();
    });
  }
}
