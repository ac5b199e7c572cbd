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

/** What `one` can prove to `other`: the name of its claim, or nothing. */
async function proved(one: Known, other: Known, wallMs?: number): Promise<string | undefined> {
  const { key, ...claim }: ProvableClaim = await keysWith(one).own();
  const accepted = await keysWith(other, wallMs).accepted(claim);
  if (!accepted.some((other) => String(other) === String(key))) return undefined;
  return Object.entries(ClaimKind).find(([, kind]) => kind === claim.kind)![0];
}

Deno.test("ClusterKeys prove the cluster's secret to members, and to nobody else", async () => {
  assert.equal(await proved({ secret: "s" }, { secret: "s" }), "secret");
  assert.equal(await proved({ secret: "s" }, { secret: "t" }), undefined);
  assert.equal(await proved({ secret: "s" }, {}), undefined);
  assert.equal(await proved({}, { secret: "s" }), undefined);
  assert.equal(await proved({}, {}), undefined);
});

Deno.test("ClusterKeys accept only the password if there is one, also an old one", async () => {
  const node = { passwords: ["new", "old"], secret: "s" };
  assert.equal(await proved({ passwords: ["old"] }, node), "password");
  assert.equal(await proved(node, { passwords: ["new"] }), "password");
  assert.equal(await proved({ passwords: ["other"] }, node), undefined);
  assert.equal(await proved({ secret: "s" }, node), undefined);
  assert.equal(await proved({ joinToken: makeJoinToken("s", 9000) }, node), undefined);
  assert.equal(await proved(node, { secret: "s" }), undefined);
});

Deno.test("ClusterKeys accept a token of their cluster until it ends", async () => {
  const joinToken = makeJoinToken("s", 9000);
  assert.equal(await proved({ joinToken }, { secret: "s" }, 8999), "token");
  assert.equal(await proved({ joinToken }, { secret: "s" }, 9000), undefined);
  assert.equal(await proved({ joinToken }, { secret: "t" }), undefined);
  const longer = joinToken.replace("9.", "99.");
  assert.equal(await proved({ joinToken: longer }, { secret: "s" }, 9000), undefined);
  assert.equal(await proved({ joinToken, secret: "s" }, { secret: "s" }), "secret");
});

Deno.test("readJoinToken() reads what makeJoinToken() has made, and nothing else", () => {
  const token = makeJoinToken("secret", 1_766_400_000_123);
  assert.match(token, /^1766400001\.[\w-]{43}$/);
  assert.equal(readJoinToken(token)?.endS, 1_766_400_001);
  for (const text of ["", "1766400001", token.slice(1, -1), ` ${token}`, `${token}=`]) {
    assert.equal(readJoinToken(text), null, text);
  }
});
