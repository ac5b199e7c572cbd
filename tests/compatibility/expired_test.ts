// UP5, for the frozen releases whose metadata version this build only reads.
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
import type { MetadataState } from "../../server/metadata/mod.ts";
import { sendHttp } from "../sim/clients/http_client.ts";
import { frozenVersions, readFrozen } from "./releases.ts";
import { awaitLeaders, call, USER } from "./stored/contents.ts";
import {
  filesOf,
  type FrozenCluster,
  openCluster,
  restoreCluster,
  restoreFirstDirectory,
  type RestoreOptions,
  stoppedCluster,
} from "./stored/site.ts";

const RESTORES = {
  bucket: restoreCluster,
  directory: async (frozen: FrozenCluster, options: RestoreOptions) =>
    openCluster(frozen, [await restoreFirstDirectory(frozen, options)]),
};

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

  Deno.test(`${version}: a start refuses each data directory, and changes nothing`, async () => {
    const site = stoppedCluster(frozen);
    for (const [at, machine] of site.machines.entries()) {
      machine.start();
      await site.until("the start ends", () => machine.state !== "starting");
      assert.match(
        machine.refusal,
        new RegExp(`has metadata version ${format},.* upgrade finalize`),
      );
      assert.deepEqual(filesOf(machine.drive), frozen.directories[at]);
    }
  });

  if (format >= EXACT_ACLS_FORMAT) continue;
  for (const [source, restore] of Object.entries(RESTORES)) {
    Deno.test(`${version}: a restore of the ${source} raises the version, and changes nobody's rights`, async () => {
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
      const site = await restore(frozen, { onPlan });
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
