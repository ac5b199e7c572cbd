import assert from "node:assert/strict";
import { NO_QUOTA } from "../../../common/mod.ts";
import { memoryUsers } from "../../../../tests/helpers/users/mod.ts";
import { TestClient } from "../../../../tests/helpers/kafka/mod.ts";
import { TestBrokers } from "../../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

const [BY_NAME, ANY] = [0, 2];

Deno.test("AlterClientQuotas changes individual quotas of a user, and DescribeClientQuotas returns them", async () => {
  const broker = await NODES.start();
  const { users } = memoryUsers(() => broker);
  Object.assign(broker, { users });
  const quota = { ...NO_QUOTA, producerByteRate: 1000, connections: 7 };
  await users.put("alice", { password: "sesame", quota });
  await users.put("bob", { password: "sesame" });
  const client = new TestClient(broker);

  const alter = async (entityType: string, key: string, entityName = "alice") => {
    const entity = [{ entityType, entityName }];
    const ops = [{ key, value: 5e9, remove: false }, { key: "producer_byte_rate", remove: true }];
    const { entries } = await client.ask("AlterClientQuotas", 1, { entries: [{ entity, ops }] });
    return entries[0]?.errorMessage;
  };
  assert.match(await alter("client-id", "consumer_byte_rate") ?? "", /only for users/);
  assert.match(
    await alter("user", "request_percentage") ?? "",
    /unsupported quota request_percentage: use/,
  );
  assert.match(await alter("user", "consumer_byte_rate", "eve") ?? "", /user eve not found/);
  assert.equal(await alter("user", "consumer_byte_rate"), null);
  const [alice] = await users.list();
  assert.deepEqual(alice?.quota, {
    ...NO_QUOTA,
    consumerByteRate: 5e9,
    connections: 7,
  });

  const describe = async (component: { entityType: string; matchType: number; match?: string }) => {
    const { entries } = await client.ask("DescribeClientQuotas", 1, { components: [component] });
    return entries?.map(({ entity, values }) => [entity[0]?.entityName, values]);
  };
  const found = [["alice", [{ key: "consumer_byte_rate", value: 5e9 }]]];
  assert.deepEqual(await describe({ entityType: "user", matchType: ANY }), found);
  assert.deepEqual(
    await describe({ entityType: "user", matchType: BY_NAME, match: "alice" }),
    found,
  );
  assert.deepEqual(await describe({ entityType: "user", matchType: BY_NAME, match: "bob" }), []);
  assert.deepEqual(await describe({ entityType: "ip", matchType: ANY }), []);
});

Deno.test("AlterClientQuotas lists the users only once per request", async () => {
  const broker = await NODES.start();
  const { users } = memoryUsers(() => broker);
  let lists = 0;
  const list = () => (lists++, users.list());
  const put = users.put.bind(users);
  Object.assign(broker, { users: { list, put } });
  const names = ["alice", "bob", "carol"];
  for (const name of names) await users.put(name, { password: "sesame" });
  const ops = [{ key: "producer_byte_rate", value: 1000, remove: false }];
  const entries = names.map((entityName) => ({
    entity: [{ entityType: "user", entityName }],
    ops,
  }));
  await new TestClient(broker).ask("AlterClientQuotas", 1, { entries });
  assert.equal(lists, 1);
  for (const { quota } of await users.list()) assert.equal(quota.producerByteRate, 1000);
});
