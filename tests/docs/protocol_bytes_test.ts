import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { READY_TIMEOUT_MS, STOP_TIMEOUT_MS } from "../cluster/mod.ts";
import { type ByteExample, byteExamplesOf, isAnswer } from "./protocol_bytes.ts";

const PROTOCOL = await Deno.readTextFile(
  new URL("../../docs/reference/text-protocol.md", import.meta.url),
);

async function ask(address: string, request: Uint8Array): Promise<Uint8Array> {
  const [hostname, port] = address.split(":") as [string, string];
  using connection = await Deno.connect({ hostname, port: Number(port) });
  await connection.write(request);
  let answer = new Uint8Array(0);
  const chunk = new Uint8Array(65_536);
  while (answer.length < 4 || answer.length < 4 + new DataView(answer.buffer).getUint32(0, true)) {
    const count = await connection.read(chunk);
    assert.ok(count !== null, "the node closed the connection");
    answer = Uint8Array.from([...answer, ...chunk.subarray(0, count)]);
  }
  return answer;
}

function shown(bytes: Uint8Array): string {
  return JSON.stringify(new TextDecoder("latin1").decode(bytes));
}

async function mustAnswer({ clientAddress }: LocalNode, example: ByteExample): Promise<void> {
  const got = await ask(clientAddress, example.request);
  const what = `line ${example.line}: ${shown(example.request)} is answered ${shown(got)}`;
  assert.ok(isAnswer(got, example), what);
}

/** Runs a test with a node that has this password, or none. */
async function withNode(
  password: string | null,
  test: (node: LocalNode) => Promise<void>,
): Promise<void> {
  const folder = await Deno.makeTempDir();
  const [raftPort, clientPort] = findFreePorts(2) as [number, number];
  const access = password === null ? {} : { password };
  const environment = {
    WALRUS_CLUSTER_PASSWORD_FILE: password === null ? "" : `${folder}/password`,
  };
  await Deno.writeTextFile(`${folder}/password`, password ?? "");
  const options = { dataDir: `${folder}/data`, raftPort, clientPort, access, environment };
  const node = new LocalNode({ nodeId: 1, ...options });
  node.start();
  try {
    await node.ready({ timeoutMs: READY_TIMEOUT_MS, isReady: (m) => m.current_leader !== null });
    await test(node);
  } finally {
    await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    await Deno.remove(folder, { recursive: true });
  }
}

Deno.test("A node responds to every byte example in text-protocol.md as shown", async () => {
  const all = byteExamplesOf(PROTOCOL);
  assert.ok(all.length > 10, `${all.length} examples were found`);
  const isLogin = ({ request }: ByteExample) => latin1(request).startsWith("AUTH ", 4);
  const [login, ...logins] = all.filter(isLogin);
  assert.deepEqual(logins, []);
  await withNode("sesame", (node) => mustAnswer(node, login!));

  const examples = all.filter((example) => !isLogin(example));
  await withNode(null, async (node) => {
    await using client = await WalrusClient.connect(node.clientAddress, LONG_TIMEOUT);
    await client.register("logs");
    for (const example of examples.slice(1)) await mustAnswer(node, example);
  });
});

function latin1(bytes: Uint8Array): string {
  return new TextDecoder("latin1").decode(bytes);
}

Deno.test("text-protocol.md has a byte example of every request", () => {
  const named = [...PROTOCOL.matchAll(/^\| `([A-Z-]+)[ `]/gm)].map((match) => match[1]!);
  const shown = byteExamplesOf(PROTOCOL).map(({ request }) => latin1(request.subarray(4)));
  assert.ok(named.length >= 6, named.join());
  const missing = named.filter((name) => !shown.some((text) => text.split(" ")[0] === name));
  assert.deepEqual(missing, []);
});

Deno.test("byteExamplesOf() accepts only complete frames in pairs", () => {
  const [example] = byteExamplesOf("02 00 00 00 68 69   ....hi\n.. .. .. .. 4f   ....O …\n");
  assert.deepEqual(example!.request, Uint8Array.of(2, 0, 0, 0, 0x68, 0x69));
  assert.ok(isAnswer(Uint8Array.of(2, 0, 0, 0, 0x4f, 0x4b), example!));
  assert.ok(!isAnswer(Uint8Array.of(2, 0, 0, 0, 0x4e, 0x4b), example!));
  for (const text of ["02 00 00 00 68   h\n", "01 00 00 00 68 69\n", "01 00 00 00 68\n"]) {
    assert.throws(() => byteExamplesOf(text), Error, text);
  }
});
