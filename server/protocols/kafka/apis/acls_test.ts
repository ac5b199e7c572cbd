import assert from "node:assert/strict";
import { memoryUsers } from "../../../../tests/helpers/users/mod.ts";
import type { SentRequest } from "../client/mod.ts";
import { TestClient } from "../../../../tests/helpers/kafka/mod.ts";
import { TestBrokers } from "../../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

/** Kafka's wire codes. */
const ANY = 1;
const [TOPIC, GROUP, CLUSTER, DELEGATION_TOKEN] = [2, 3, 4, 6];
const [MATCH, LITERAL, PREFIXED] = [2, 3, 4];
const [ALL, READ, WRITE, ALTER, IDEMPOTENT_WRITE] = [2, 3, 4, 7, 12];
const [DENY, ALLOW] = [2, 3];

async function clientWithUsers() {
  const broker = await NODES.start();
  const { state, users } = memoryUsers(() => broker);
  Object.assign(broker, { users });
  return { client: new TestClient(broker), state, users };
}

type Creation = SentRequest<"CreateAcls">["creations"] extends readonly (infer C)[] | undefined ? C
  : never;

async function create(client: TestClient, ...creations: Creation[]): Promise<(string | null)[]> {
  const common = {
    resourceType: TOPIC,
    resourceName: "logs",
    resourcePatternType: LITERAL,
    principal: "User:alice",
    host: "*",
    operation: READ,
    permissionType: ALLOW,
  };
  const request = { creations: creations.map((creation) => ({ ...common, ...creation })) };
  const { results } = await client.ask("CreateAcls", 3, request);
  return results.map(({ errorMessage }) => errorMessage);
}

const EVERYTHING = {
  resourceTypeFilter: ANY,
  resourceNameFilter: null,
  patternTypeFilter: ANY,
  principalFilter: null,
  hostFilter: null,
  operation: ANY,
  permissionType: ANY,
};

async function list(client: TestClient, filter: Partial<typeof EVERYTHING> | object = {}) {
  const { errorMessage, resources } = await client.ask("DescribeAcls", 3, {
    ...EVERYTHING,
    ...filter,
  });
  assert.equal(errorMessage, null);
  return resources.flatMap(({ acls, patternType, resourceName, resourceType }) =>
    acls.map(({ operation, principal }) =>
      [principal, operation, resourceType, patternType, resourceName].join(" ")
    )
  );
}

Deno.test("CreateAcls creates ACLs, and DescribeAcls lists them", async () => {
  const { client, users } = await clientWithUsers();
  const errors = await create(
    client,
    {},
    { operation: WRITE, resourceName: "lo", resourcePatternType: PREFIXED },
    { operation: ALL, resourceType: GROUP, resourceName: "*", principal: "User:*" },
    { operation: ALTER, resourceType: CLUSTER, resourceName: "kafka-cluster" },
    { operation: IDEMPOTENT_WRITE, resourceType: CLUSTER, resourceName: "kafka-cluster" },
  );
  assert.deepEqual(errors, [null, null, null, null, null]);
  const [everyone, alice] = await users.list();
  assert.deepEqual(
    alice?.acls.map(({ operation, ...acl }) => [operation, ...Object.values(acl)]),
    [
      ["read", "topic", "logs", false],
      ["write", "topic", "lo", true],
      ["alter", "cluster", "", false],
      ["idempotentWrite", "cluster", "", false],
    ],
  );
  assert.equal(everyone?.acls.length, 1);
  const logs = `User:alice ${READ} ${TOPIC} ${LITERAL} logs`;
  const prefix = `User:alice ${WRITE} ${TOPIC} ${PREFIXED} lo`;
  const groups = `User:* ${ALL} ${GROUP} ${LITERAL} *`;
  const cluster = `User:alice ${ALTER} ${CLUSTER} ${LITERAL} kafka-cluster`;
  const idempotent = `User:alice ${IDEMPOTENT_WRITE} ${CLUSTER} ${LITERAL} kafka-cluster`;
  assert.deepEqual(
    new Set(await list(client)),
    new Set([logs, prefix, groups, cluster, idempotent]),
  );
  assert.deepEqual(await list(client, { principalFilter: "User:*" }), [groups]);
  assert.deepEqual(await list(client, { principalFilter: "User:ANONYMOUS" }), []);
  const named = { resourceTypeFilter: TOPIC, resourceNameFilter: "logs" };
  assert.deepEqual(await list(client, { ...named, patternTypeFilter: LITERAL }), [logs]);
  assert.deepEqual(await list(client, { ...named, patternTypeFilter: MATCH }), [logs, prefix]);
  assert.deepEqual(await list(client, { patternTypeFilter: PREFIXED }), [prefix]);
  assert.deepEqual(
    await list(client, { ...named, resourceNameFilter: "lo", patternTypeFilter: MATCH }),
    [prefix],
  );
  assert.deepEqual(await list(client, { permissionType: DENY }), []);
});

Deno.test("CreateAcls rejects unsupported ACLs with a reason", async () => {
  const { client, users } = await clientWithUsers();
  const errors = await create(
    client,
    { permissionType: DENY },
    { host: "10.0.0.1" },
    { resourceType: DELEGATION_TOKEN },
    { principal: "User:anonymous" },
    { principal: "Group:ops" },
    { resourceType: CLUSTER, resourceName: "mine" },
    { operation: 13 },
    { resourceName: "", resourcePatternType: PREFIXED },
  );
  const reasons = [
    /Deny ACLs are not supported/,
    /host-specific ACLs are not supported/,
    /unsupported resource type/,
    /is reserved/,
    /principal/,
    /kafka-cluster/,
  ];
  reasons.push(/unsupported operation/, /the resource name is empty/);
  for (const [i, reason] of reasons.entries()) assert.match(errors[i]!, reason);
  assert.deepEqual(await users.list(), []);
});

Deno.test("DeleteAcls deletes only the ACLs that match a filter", async () => {
  const { client } = await clientWithUsers();
  const bob = { principal: "User:bob" };
  await create(client, {}, { operation: ALL, ...bob }, { operation: WRITE }, bob);
  const filter = { ...EVERYTHING, principalFilter: "User:alice", operation: READ };
  const { filterResults } = await client.ask("DeleteAcls", 3, { filters: [filter] });
  assert.deepEqual(filterResults[0]?.matchingAcls.map(({ principal }) => principal), [
    "User:alice",
  ]);
  const left = [
    `User:alice ${WRITE} ${TOPIC} ${LITERAL} logs`,
    `User:bob ${ALL} ${TOPIC} ${LITERAL} logs`,
    `User:bob ${READ} ${TOPIC} ${LITERAL} logs`,
  ];
  assert.deepEqual(await list(client), left);
  await client.ask("DeleteAcls", 3, { filters: [EVERYTHING] });
  assert.deepEqual(await list(client), []);
});

Deno.test("Each operation is stored and deleted on its own", async () => {
  const { client } = await clientWithUsers();
  const codes = Array.from({ length: 11 }, (_, i) => ALL + i);
  await create(client, ...codes.map((operation) => ({ operation })));
  for (const [i, operation] of codes.entries()) {
    assert.deepEqual(
      (await list(client)).map((text) => Number(text.split(" ")[1])),
      codes.slice(i),
    );
    await client.ask("DeleteAcls", 3, { filters: [{ ...EVERYTHING, operation }] });
  }
});
