/**
 * Three Node.js processes behind one load balancer share a group with Kafka's console consumer,
 * under ACLs.
 */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { setTimeout as delay } from "node:timers/promises";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import { buildLibraryPackage, LIBRARY_PACKAGE } from "../../packaging/npm/mod.ts";
import { ROOT } from "../../packaging/tools.ts";
import type { GroupDetails } from "../../server/protocols/http/api.ts";
import type { LocalCluster } from "../../tools/local/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder, skippable } from "../helpers/world/mod.ts";
import { Project } from "../npm/project.ts";
import { INSTALLED, startProgram, until, whyNoClient, withCluster } from "./mod.ts";

const PASSWORD = "open sesame";
const ACLS = {
  admin: ["alter cluster "],
  shop: ["read topic orders", "write topic copies", "read group billing", "read group copier"],
};
const JAVA_LOGIN = `security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="shop" password="${PASSWORD}";`;

async function addUsers({ addresses, nodes: [first] }: LocalCluster): Promise<WalrusClient> {
  const password = readOwnerToken(first!.options.dataDir);
  await using owner = await WalrusClient.connect(first!.clientAddress, {
    ...LONG_TIMEOUT,
    password,
  });
  for (const [user, acls] of Object.entries(ACLS)) {
    const add = acls.map((acl) => acl.split(" ")).map(([operation, resource, name]) => ({
      operation,
      resource,
      name,
    }));
    await owner.http(`PUT /v1/users/${user}`, { password: PASSWORD });
    await owner.http(`POST /v1/users/${user}/acls`, { add });
  }
  await owner.createTopic("orders", { partitions: 12 });
  await owner.createTopic("copies");
  return await WalrusClient.connect(addresses, {
    ...LONG_TIMEOUT,
    user: "admin",
    password: PASSWORD,
  });
}

/** Forwards connections round-robin, also to a dead node. Returns its address. */
function startBalancer({ nodes }: LocalCluster, resources: AsyncDisposableStack): string {
  let turn = 0;
  const server = resources.use(createServer({ noDelay: true }, (socket) => {
    const port = nodes[turn++ % nodes.length]!.options.clientPort;
    pipeline(socket, connect({ host: "127.0.0.1", port, noDelay: true }), socket, () => {});
  })).listen(0);
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function run(cluster: LocalCluster, project: Project): Promise<void> {
  await using resources = new AsyncDisposableStack();
  const admin = resources.use(await addUsers(cluster));
  const balancer = startBalancer(cluster, resources);
  const seen: string[] = [];
  const start = (command: string) =>
    resources.adopt(
      startProgram(command.split(" "), ([value]) => seen.push(value!)),
      (each) => each.kill("SIGKILL"),
    );
  const startMember = () =>
    start(`node ${project.folder}/member.js ${LIBRARY_PACKAGE} ${balancer}`);
  const tool = (name: string) =>
    `java -cp ${INSTALLED}/kafka/libs/* org.apache.kafka.tools.consumer.${name} --bootstrap-server ${cluster.addresses} ` +
    `--command-config ${project.folder}/login --group billing`;
  const sent: string[] = [];
  const produceUntil = (what: string, isDone: () => Promise<boolean>) =>
    until(what, async () => {
      const values = Array.from({ length: 12 }, (_, i) => `${sent.length + i}`);
      sent.push(...values);
      await admin.produceMany("orders", values.map((value) => ({ key: value, value })));
      await delay(100);
      return await isDone().catch(() => false);
    });
  const awaitShares = (shares: string) =>
    produceUntil(`the members have ${shares} partitions`, async () => {
      const { members } = await admin.http<GroupDetails>("GET /v1/groups/billing");
      return members.map(({ partitionCount }) => partitionCount).join() === shares;
    });
  const awaitAll = () =>
    until("each order is consumed", () => new Set(sent).isSubsetOf(new Set(seen)));

  start(`${tool("ConsoleConsumer")} --topic orders --from-beginning`);
  await awaitShares("12");
  const members = [startMember(), startMember(), startMember()];
  for (let round = 0; round < 3; round++) {
    await awaitShares("3,3,3,3");
    const old = members.shift()!;
    await old.kill("SIGTERM");
    assert.equal((await old.ended).code, 0);
    members.push(startMember());
  }
  await awaitShares("3,3,3,3");
  await awaitAll();
  assert.deepEqual(seen.toSorted(), sent.toSorted(), "a rolling deployment repeats nothing");
  const listed = await project.run(
    `set -f; ${tool("group.ConsumerGroupCommand")} --describe --members`,
  );
  assert.equal(listed.match(/typescript/g)?.length, 3, listed);

  const state = await project.run(
    `set -f; ${tool("group.ConsumerGroupCommand")} --describe --state`,
  );
  await awaitShares("3,3,3,3");
  await members.shift()!.kill("SIGKILL");
  await cluster.nodes[Number(/\((\d)\)/.exec(state)![1]) - 1]!.kill();
  await awaitShares("4,4,4");
  await awaitAll();
  const copies = async () =>
    await Array.fromAsync(
      admin.tail("copies", { from: "earliest", follow: false }),
      (each) => each.text(),
    );
  await until("each order is copied", async () => new Set(await copies()).size === sent.length);
  assert.deepEqual((await copies()).sort(), sent.sort());
}

Deno.test({
  ...skippable(
    "Node.js and Java members share a group through deployments and kills",
    await whyNoClient("java"),
  ),
  fn: () =>
    inFolder(async (folder) => {
      const project = new Project(folder);
      project.write("package.json", '{ "type": "module" }');
      project.write("login", JAVA_LOGIN);
      cpSync(`${ROOT}tests/npm/programs`, folder, { recursive: true });
      await buildLibraryPackage(folder);
      await project.run("npm install --ignore-scripts --no-audit --omit=optional ./*.tgz");
      await withCluster({}, ({ cluster }) => run(cluster, project));
    }),
});
