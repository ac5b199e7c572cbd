import assert from "node:assert/strict";
import { pbkdf2Sync } from "node:crypto";
import { fake } from "../../../../tests/helpers/fake.ts";
import { memoryUsers } from "../../../../tests/helpers/users/mod.ts";
import type { Call } from "./api.ts";
import { ERROR_CODES } from "../codec/mod.ts";
import { AlterUserScramCredentials } from "./scram_credentials.ts";
import { TestClient } from "../../../../tests/helpers/kafka/mod.ts";
import { TestBrokers } from "../../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

const [SHA_256, SHA_512] = [1, 2];
const salt = new TextEncoder().encode("salt");

async function setup() {
  const broker = await NODES.start();
  const { control, users } = memoryUsers(() => broker);
  Object.assign(broker, { users });
  return { client: new TestClient(broker), control };
}

function upsertion(name: string, mechanism: number, iterations = 4096) {
  const [length, hash] = mechanism === SHA_256 ? [32, "sha256"] as const : [64, "sha512"] as const;
  const saltedPassword = new Uint8Array(pbkdf2Sync("sesame", salt, iterations, length, hash));
  return { name, mechanism, iterations, salt, saltedPassword };
}

Deno.test("AlterUserScramCredentials creates a user that can authenticate", async () => {
  const { client, control } = await setup();
  const { results } = await client.ask("AlterUserScramCredentials", 0, {
    upsertions: [upsertion("alice", SHA_256), upsertion("alice", SHA_512, 8192)],
  });
  assert.deepEqual(results, [{ user: "alice", errorCode: 0, errorMessage: null }]);
  const access = control.open({ remote: "127.0.0.1:1" });
  await access.logIn("alice", new TextEncoder().encode("sesame"));
  assert.equal(access.user, "alice");

  const users = [{ name: "alice" }, { name: "bob" }];
  const described = await client.ask("DescribeUserScramCredentials", 0, { users });
  assert.deepEqual(described.results.map(({ errorCode }) => errorCode), [
    ERROR_CODES.NONE,
    ERROR_CODES.RESOURCE_NOT_FOUND,
  ]);
  const infos = [[SHA_256, 4096], [SHA_512, 8192]];
  assert.deepEqual(
    described.results[0]?.credentialInfos.map((
      { iterations, mechanism },
    ) => [mechanism, iterations]),
    infos,
  );

  await client.ask("AlterUserScramCredentials", 0, {
    deletions: [{ name: "alice", mechanism: SHA_256 }],
  });
  const all = await client.ask("DescribeUserScramCredentials", 0, { users: null });
  assert.deepEqual(all.results.map(({ credentialInfos, user }) => [user, credentialInfos.length]), [
    ["alice", 1],
  ]);
});

Deno.test("AlterUserScramCredentials rejects unusable credentials with an error per user", async () => {
  const { client } = await setup();
  const { results } = await client.ask("AlterUserScramCredentials", 0, {
    deletions: [{ name: "nobody", mechanism: SHA_256 }],
    upsertions: [
      upsertion("few", SHA_256, 100),
      { ...upsertion("other", SHA_256), mechanism: 3 },
      upsertion("twice", SHA_256),
      upsertion("twice", SHA_256),
      upsertion("with space", SHA_256),
    ],
  });
  const errors = Object.fromEntries(results.map(({ errorCode, user }) => [user, errorCode]));
  assert.deepEqual(errors, {
    nobody: ERROR_CODES.INVALID_REQUEST,
    few: ERROR_CODES.UNACCEPTABLE_CREDENTIAL,
    other: ERROR_CODES.UNSUPPORTED_SASL_MECHANISM,
    twice: ERROR_CODES.DUPLICATE_RESOURCE,
    "with space": ERROR_CODES.INVALID_REQUEST,
  });
});

Deno.test("AlterUserScramCredentials doesn't take quadratic time in the number of users", async () => {
  let reads = 0;
  const deletions = Array.from({ length: 1000 }, (_, i) => ({
    mechanism: SHA_256,
    get name() {
      reads++;
      return `u${i}`;
    },
  }));
  const call = fake<Call>({ broker: await NODES.start() });
  const request = { deletions, upsertions: [] };
  const { results } = (await AlterUserScramCredentials.handle(request, call))!;
  assert.equal(results.length, deletions.length);
  assert.ok(reads < 5 * deletions.length, `${reads} looks`);
});

Deno.test("AlterUserScramCredentials changes only the named mechanism, and ends only its sessions", async () => {
  const { client, control } = await setup();
  const alter = (request: object) => client.ask("AlterUserScramCredentials", 0, request);
  await alter({ upsertions: [upsertion("alice", SHA_256)] });
  const access = control.open({ remote: "127.0.0.1:1" });
  await access.logIn("alice", new TextEncoder().encode("sesame"));
  await alter({ upsertions: [upsertion("alice", SHA_512)] });
  assert.equal(access.user, "alice");
  await alter({
    upsertions: [upsertion("alice", SHA_512, 8192)],
    deletions: [{ name: "alice", mechanism: SHA_256 }],
  });
  assert.equal(access.user, null);
  await alter({ upsertions: [upsertion("alice", SHA_256)] });
  assert.equal(access.user, null);
});
