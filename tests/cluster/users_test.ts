import assert from "node:assert/strict";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { WalrusClient } from "../../client/mod.ts";
import type { AclBinding, ClientList, TopicPage } from "../../server/protocols/http/api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { READY_TIMEOUT_MS, stepsOf, STOP_TIMEOUT_MS, until, withCluster } from "./mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { usersBy } from "../helpers/users.ts";

const TOPICS: Omit<AclBinding, "operation"> = { resource: "topic", name: "*" };
const USE: readonly AclBinding[] = [
  { operation: "read", ...TOPICS },
  { operation: "write", ...TOPICS },
];

Deno.test("Authentication is enabled on an open cluster without downtime, and the audit log records who did it", async () => {
  await inFolder(async (folder) => {
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const dataDir = `${folder}/data`;
    const auditLog = `${folder}/audit`;
    const environment = { WALRUS_AUDIT_LOG: auditLog };
    const node = new LocalNode({ nodeId: 1, dataDir, raftPort, clientPort, environment });
    node.start();
    try {
      await node.ready({ timeoutMs: READY_TIMEOUT_MS });
      const connect = (options = {}) =>
        WalrusClient.connect(node.clientAddress, { ...LONG_TIMEOUT, ...options });
      await using old = await connect();
      await assert.rejects(
        connect({ user: "billing", password: "sesame" }),
        /no users and no password.*connect without credentials/,
      );
      await using owner = await connect({ password: readOwnerToken(dataDir) });
      await old.register("logs");

      // Follows the steps of the security guide while clients are active.
      await assert.rejects(
        usersBy(old).setPassword("mallory", "x"),
        /the first user must be created on a node's host/,
      );
      for (const name of ["anonymous", "*"]) await usersBy(owner).grant(name, USE);
      await usersBy(owner).setPassword("billing", "sesame");
      await old.put("logs", "without a login");
      await using billing = await connect({ user: "billing", password: "sesame" });
      await billing.put("logs", "with the ACLs of *");
      await usersBy(owner).grant("billing", USE);
      for (const name of ["anonymous", "*"]) await usersBy(owner).revoke(name, USE);
      await until("clients must log in", async () => {
        await using stranger = await connect();
        return await stranger.put("logs", "x").then(() => false, () => true);
      });
      await billing.put("logs", "still there");
      await assert.rejects(
        billing.http("DELETE /v1/topics/logs"),
        /billing is not authorized to delete topic logs.*grant/,
      );

      // A password change also applies to open connections.
      await usersBy(owner).setPassword("billing", "open");
      await until("it is logged out", () => billing.put("logs", "x").then(() => false, () => true));

      const lines = (await Deno.readTextFile(auditLog)).trimEnd().split("\n")
        .map((line) => JSON.parse(line));
      const logins = lines.filter(({ message }) => message === "log in");
      assert.deepEqual(
        [...new Set(logins.map(({ result, user }) => `${user} ${result}`))],
        ["@local success", "billing success"],
      );
      const changes = lines.filter((line) => !logins.includes(line));
      assert.deepEqual(
        changes.map(({ message, resource, result, user }) => [user, message, resource, result]),
        [
          ["anonymous", "create topic", "logs", "success"],
          ["anonymous", "alter user", "mallory", "failure"],
          ["@local", "grant", "anonymous", "success"],
          ["@local", "grant", "*", "success"],
          ["@local", "alter user", "billing", "success"],
          ["@local", "grant", "billing", "success"],
          ["@local", "revoke", "anonymous", "success"],
          ["@local", "revoke", "*", "success"],
          ["billing", "delete topic", "logs", "failure"],
          ["@local", "alter user", "billing", "success"],
        ],
      );
      assert.equal(lines[0].client, "unix:0");
      assert.match(changes[0].client, /^127\.0\.0\.1:\d+$/);
    } finally {
      await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    }
  });
});

const LOGS: readonly AclBinding[] = (["read", "write"] as const).map((operation) => (
  { operation, resource: "topic", name: "logs*" }
));

/** The ACL that `METRICS` requires. */
const DESCRIBE: AclBinding = { operation: "describe", resource: "cluster", name: "" };

/** Sends a request to a node with these client options. Returns "done" or the error. */
async function tryAt(
  port: number,
  login: { user?: string; password?: string },
  use = (client: WalrusClient): Promise<unknown> => client.fetch("logs", 0),
): Promise<string> {
  try {
    await using client = await WalrusClient.connect(`127.0.0.1:${port}`, {
      ...LONG_TIMEOUT,
      ...login,
    });
    await use(client);
    return "done";
  } catch (error) {
    return (error as Error).message;
  }
}

Deno.test("Users and ACLs apply on all nodes, including open connections", async (t) => {
  const step = stepsOf(t);
  await withCluster({}, async ({ clientPorts, nodes, restart }) => {
    const alice = { user: "alice", password: "two words" };
    const [first, second, third] = clientPorts as [number, number, number];
    const token = readOwnerToken(nodes[0]!.options.dataDir);
    await using anybody = await WalrusClient.connect(`127.0.0.1:${second}`, LONG_TIMEOUT);

    await step(
      "An open cluster serves all clients, but creating the first user requires the owner token",
      async () => {
        await anybody.register("logs");
        await anybody.put("logs", "open");
        await assert.rejects(
          usersBy(anybody).setPassword("mallory", "secret"),
          /must be created on a node's host/,
        );
        await using owner = await WalrusClient.connect(`127.0.0.1:${first}`, {
          ...LONG_TIMEOUT,
          password: token,
        });
        await usersBy(owner).setPassword(alice.user, alice.password);
        await usersBy(owner).grant(alice.user, [...LOGS, DESCRIBE]);
        assert.match(
          await tryAt(second, { password: token }),
          /invalid username or password/,
          "it is node 1's",
        );
      },
    );

    await step("Unauthenticated clients are rejected, even on open connections", async () => {
      for (const port of clientPorts) {
        await until(
          "it is refused",
          async () => /authentication required/.test(await tryAt(port, {})),
        );
      }
      await assert.rejects(anybody.fetch("logs", 0), /authentication required/);
    });

    await using client = await WalrusClient.connect(`127.0.0.1:${third}`, {
      ...LONG_TIMEOUT,
      ...alice,
    });
    await step("A user is authorized only for what its ACLs allow", async () => {
      for (const port of clientPorts) assert.equal(await tryAt(port, alice), "done");
      await client.put("logs", "by alice");
      await assert.rejects(
        client.register("logs2"),
        /alice is not authorized to create topic logs2/,
      );
      await assert.rejects(usersBy(client).list(), /alice is not authorized to alter the cluster/);
      assert.deepEqual(
        (await client.http<TopicPage>("GET /v1/topics")).topics.map(({ name }) => name),
        ["logs"],
      );
    });

    await step("Revoking an ACL affects an open connection on another node", async () => {
      await using owner = await WalrusClient.connect(`127.0.0.1:${first}`, {
        ...LONG_TIMEOUT,
        password: token,
      });
      await usersBy(owner).revoke(alice.user, LOGS.filter(({ operation }) => operation === "read"));
      await until(
        "alice can't read",
        () =>
          client.fetch("logs", 0).then(
            () => false,
            ({ message }) => /not authorized to read/.test(message),
          ),
      );
      await client.put("logs", "still by alice");
      await usersBy(owner).setPassword(alice.user, "another");
      await until(
        "alice is logged out",
        () => client.put("logs", "not by alice").then(() => false, () => true),
      );
      assert.match(await tryAt(third, alice), /invalid username or password/);
    });

    await step("Authentication is still required after a restart", async () => {
      for (const node of nodes) node.signal("SIGKILL");
      await Promise.all(nodes.map((node) => node.exit));
      await restart();
      for (const port of clientPorts) {
        assert.match(await tryAt(port, {}), /authentication required/);
      }
      const login = { user: "alice", password: "another" };
      assert.equal(await tryAt(first, login, (client) => client.put("logs", "again")), "done");
    });
  });
});

Deno.test("Awaited sends log in to Kafka's protocol, unless the user has a connection quota", async () => {
  await withCluster({}, async ({ clientPorts: [port], nodes: [node] }) => {
    const connect = (login: object) =>
      WalrusClient.connect(`127.0.0.1:${port}`, { ...LONG_TIMEOUT, ...login });
    await using owner = await connect({ password: readOwnerToken(node!.options.dataDir) });
    await owner.createTopic("logs");
    await usersBy(owner).setPassword("billing", "Zürich");
    await usersBy(owner).grant("billing", USE);
    await using billing = await connect({ user: "billing", password: "Zürich" });
    const usesKafka = async (name: string) =>
      (await owner.http<ClientList>("GET /v1/clients")).clients
        .some(({ protocol, user }) => protocol === "kafka" && user === name);
    await until("a send has taken Kafka's protocol", async () => {
      for (let i = 0; i < 20; i++) await billing.produce("logs", "x");
      return await usesKafka("billing");
    });
    await usersBy(owner).setPassword("billing", "other");
    const send = () => billing.produce("logs", "x").then(() => null, (error) => error);
    await until("it is logged out", async () => (await send())?.code === "unauthenticated");

    await usersBy(owner).setPassword("frugal", "sesame");
    await usersBy(owner).grant("frugal", USE);
    const quota = { producerByteRate: null, consumerByteRate: null, connections: 5 };
    await owner.http("PUT /v1/users/frugal", { quota });
    await using frugal = await connect({ user: "frugal", password: "sesame" });
    for (let i = 0; i < 200; i++) await frugal.produce("logs", "x");
    assert.equal(await usesKafka("frugal"), false);
  }, { nodes: 1 });
});
