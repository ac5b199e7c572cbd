import assert from "node:assert/strict";
import { Passwords } from "../../common/mod.ts";
import { ClaimKind, type ProvableClaim } from "../../rpc/mod.ts";
import { ClusterKeys, makeJoinToken, readJoinToken } from "./cluster_keys.ts";

interface Known {
  passwords?: string[];
  secret?: string;
  joinToken?: string;
}

function keysWith({ joinToken, passwords, secret }: Known, wallMs = 0): ClusterKeys {
  return new ClusterKeys({
    clock: { wallMs: () => wallMs },
    passwords: new Passwords(passwords),
    identity: () => ({ ...(secret !== undefined && { secret }) }),
    joinToken,
  });
}

/** Returns the kind of claim with which `one` can authenticate to `other`, if any. */
async function proved(one: Known, other: Known, wallMs?: number): Promise<string | undefined> {
  const { key, ...claim }: ProvableClaim = await keysWith(one).own();
  const accepted = await keysWith(other, wallMs).accepted(claim);
  if (!accepted.some((other) => String(other) === String(key))) return undefined;
  return Object.entries(ClaimKind).find(([, kind]) => kind === claim.kind)![0];
}

Deno.test("ClusterKeys authenticates only members with the cluster secret", async () => {
  assert.equal(await proved({ secret: "s" }, { secret: "s" }), "secret");
  assert.equal(await proved({ secret: "s" }, { secret: "t" }), undefined);
  assert.equal(await proved({ secret: "s" }, {}), undefined);
  assert.equal(await proved({}, { secret: "s" }), undefined);
  assert.equal(await proved({}, {}), undefined);
});

Deno.test("ClusterKeys accepts only passwords if one is set, including a previous password", async () => {
  const node = { passwords: ["new", "old"], secret: "s" };
  assert.equal(await proved({ passwords: ["old"] }, node), "password");
  assert.equal(await proved(node, { passwords: ["new"] }), "password");
  assert.equal(await proved({ passwords: ["other"] }, node), undefined);
  assert.equal(await proved({ secret: "s" }, node), undefined);
  assert.equal(await proved({ joinToken: makeJoinToken("s", 9000) }, node), undefined);
  assert.equal(await proved(node, { secret: "s" }), undefined);
});

Deno.test("ClusterKeys accepts a join token of its cluster until the token expires", async () => {
  const joinToken = makeJoinToken("s", 9000);
  assert.equal(await proved({ joinToken }, { secret: "s" }, 8999), "token");
  assert.equal(await proved({ joinToken }, { secret: "s" }, 9000), undefined);
  assert.equal(await proved({ joinToken }, { secret: "t" }), undefined);
  const longer = joinToken.replace("9.", "99.");
  assert.equal(await proved({ joinToken: longer }, { secret: "s" }, 9000), undefined);
  assert.equal(await proved({ joinToken, secret: "s" }, { secret: "s" }), "secret");
});

Deno.test("readJoinToken() parses the output of makeJoinToken(), and rejects other input", () => {
  const token = makeJoinToken("secret", 1_766_400_000_123);
  assert.match(token, /^1766400001\.[\w-]{43}$/);
  assert.equal(readJoinToken(token)?.endS, 1_766_400_001);
  for (const text of ["", "1766400001", token.slice(1, -1), ` ${token}`, `${token}=`]) {
    assert.equal(readJoinToken(text), null, text);
  }
});
