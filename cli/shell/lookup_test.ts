import assert from "node:assert/strict";
import { EXIT, painterFor } from "../common/mod.ts";
import { runProgram } from "../program.ts";

/** Responds as a node of 0.6.0 with a schema registry does if it doesn't find a key. */
function respond(request: Request): Response {
  const [, segment] = new URL(request.url).pathname.split("/keys/");
  if (segment === undefined) return Response.json({ user: null, hasSchemaRegistry: true });
  const detail = `t has no value for ${decodeURIComponent(segment)}`;
  return Response.json({ code: "unknownKey", detail }, { status: 404 });
}

Deno.test("walrus cli lookup fails if a node of 0.6.0 can't search for a key's JSON", async () => {
  await using node = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, respond);
  let text = "";
  const out = (more: string) => {
    text += more;
  };
  const paint = painterFor(false);
  const output = { isTerminal: false, out, error: out, outBytes() {}, paint, paintError: paint };
  const address = `http://127.0.0.1:${node.addr.port}`;
  const lookup = (key: string) =>
    runProgram(["cli", "--wait", "60s", "--addr", address, "lookup", "t", key], { output });
  assert.equal(await lookup("a/b"), EXIT.empty);
  assert.equal(await lookup('{"path":"a"}'), EXIT.empty);
  assert.equal(await lookup('{"path":"a/b"}'), EXIT.failure);
  assert.match(text, /upgrade all nodes/);
});
