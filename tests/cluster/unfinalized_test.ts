// The features of metadata version 2 on a cluster of 0.1.0. `client_certificates_test.ts` covers certificates.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { LocalNode } from "../../tools/local/mod.ts";
import {
  exportRelease,
  FIRST_RELEASE,
  SECOND_RELEASE,
  WORKING_TREE,
} from "../compatibility/builds.ts";
import { serveTestIssuer } from "../helpers/users/test_issuer.ts";
import { fetchTopic, stepsOf, until, walrus, withCluster } from "./mod.ts";
import { install } from "./upgrades.ts";

const REJECTED = /^1 .*needs metadata version 2, .* walrus cli upgrade finalize/s;
const MIRROR = "mirror start --from 127.0.0.1:1";
const CHANGES = [
  "users quota * --connections 100",
  "users quota oidc:billing --connections 10",
  "grant oidc:billing read topic t",
  "grant group:oidc:shop read topic t",
  "grant spiffe://shop/billing read topic t",
];
const LOST = "<lost-message>";

/** Flips a bit in each copy of {@link LOST}. */
function damage({ options: { dataDir } }: LocalNode): void {
  for (const { name } of Deno.readDirSync(dataDir)) {
    if (!name.startsWith("data-")) continue;
    const path = `${dataDir}/${name}`;
    const bytes = Buffer.from(Deno.readFileSync(path));
    while (true) {
      const at = bytes.indexOf(LOST);
      if (at < 0) break;
      bytes[at]! ^= 1;
    }
    Deno.writeFileSync(path, bytes);
  }
}

Deno.test("New features ask for the finalization, and don't prevent a rollback to 0.1.0", async (t) => {
  const step = stepsOf(t);
  const release = exportRelease(FIRST_RELEASE);
  await using issuer = await serveTestIssuer();
  const token = { WALRUS_TOKEN: await issuer.token() };
  const newSettings = {
    WALRUS_OIDC_ISSUER: issuer.url,
    WALRUS_OIDC_AUDIENCE: "walrus",
    WALRUS_OFFSETS_RETENTION_MINUTES: "20000",
  };
  await withCluster({}, async ({ nodes, restart }) => {
    const node = nodes[0]!;
    const { clientPort, dataDir, environment } = node.options;
    const cli = async (words: string, login = {}) => {
      const { code, error, out } = await walrus([
        "cli",
        "--addr",
        node.clientAddress,
        ...words.split(" "),
      ], login);
      return `${code} ${out}${error}`;
    };
    const succeed = async (words: string) => assert.match(await cli(words), /^0 /);
    const read = async () =>
      (await fetch(`http://${node.clientAddress}/v1/topics/t/messages?offset=0`)).text();
    const roll = async (root: string, added = {}) => {
      // Nodes may differ by only one version, so each direction passes through 0.2.
      for (const build of [exportRelease(SECOND_RELEASE), root]) {
        for (const each of nodes) {
          await install(each, build);
          each.options.environment = { ...environment, ...added };
          await restart();
        }
      }
    };
    const values = ["before", LOST, "after"];
    await succeed("register t");
    for (const value of values) await succeed(`put t ${value}`);
    // An issuer closes the cluster.
    await succeed(`--data-dir ${dataDir} grant anonymous alter cluster`);
    await step("each feature names the command that enables it", async () => {
      await roll(WORKING_TREE, newSettings);
      for (const words of [MIRROR, ...CHANGES]) assert.match(await cli(words), REJECTED);
      assert.match(await cli("whoami", token), /^[1-9] .*walrus cli upgrade finalize/s);
      assert.match(
        await cli("check"),
        /offsets\.retention\.minutes.*needs a newer metadata version/s,
      );
      await until(
        "the issuer's keys are fetched",
        () => issuer.requests.some((url) => url.endsWith("/keys")),
      );
    });
    await step("nodes that had an issuer are rolled back", async () => {
      await roll(release);
      await succeed("check --within 120s");
      assert.deepEqual(await fetchTopic("t", clientPort), values);
    });
    await step("a loss is reported, but can't be accepted", async () => {
      await roll(WORKING_TREE, newSettings);
      await Promise.all(nodes.map((each) => install(each, WORKING_TREE)));
      nodes.forEach(damage);
      await restart();
      await until("a read finds the damage", async () => {
        await read();
        return /has lost offset 1/.test(await cli("damage"));
      });
      assert.match(await cli("damage accept --yes"), REJECTED);
    });
    await step("the finalization enables the features without a restart", async () => {
      for (const words of ["upgrade finalize --yes", ...CHANGES, "damage accept --yes"]) {
        await succeed(words);
      }
      assert.match(await cli(MIRROR), /^1 .*127\.0\.0\.1:1\b/s);
      await until(
        "the token is accepted",
        async () => /^0 user +oidc:billing/.test(await cli("whoami", token)),
      );
      await succeed("check --within 120s");
      assert.doesNotMatch(await cli("check"), /offsets\.retention\.minutes/);
      assert.match(await read(), /"before".*"after"/s);
    });
  }, { script: `${release}/main.ts` });
});
