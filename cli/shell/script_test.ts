import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { startFakeNode } from "../../tests/helpers/client/mod.ts";
import { clientWithTopic, startTestNode } from "../../tests/helpers/test_node.ts";

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));
const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));

/** Runs `walrus cli` with lines from a pipe. */
function startScript(address: string): Deno.ChildProcess {
  return new Deno.Command(Deno.execPath(), {
    args: ["run", "-q", "-A", "--config", CONFIG, MAIN, "cli", "--wait", "60s", "--addr", address],
    env: { DENO_NO_UPDATE_CHECK: "1", NO_COLOR: "1" },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}

async function type(child: Deno.ChildProcess, lines: string): Promise<void> {
  const writer = child.stdin.getWriter();
  await writer.write(new TextEncoder().encode(lines));
  await writer.close();
}

Deno.test("walrus cli finishes a script's last command after the end of its input", async () => {
  await using node = await startTestNode();
  await using _client = await clientWithTopic(node.address, "t", ["a", "b", "c"]);
  const child = startScript(node.address);
  await type(child, "tail t --from earliest -n 3\n");
  const { code, stdout } = await child.output();
  deepStrictEqual([code, new TextDecoder().decode(stdout)], [0, "a\nb\nc\n"]);
});

Deno.test("walrus cli stops a script when its output pipe is closed", async () => {
  await using standIn = await startFakeNode();
  const messages = ["a", "b", "c"].map((text) => new TextEncoder().encode(text));
  standIn.node.topics.set("t", { messages, cursor: 0 });
  const child = startScript(standIn.address);
  await child.stdout.cancel();
  await type(child, "get t\nget t\nget t\n");
  const [{ code }, said] = await Promise.all([
    child.status,
    new Response(child.stderr).text(),
  ]);
  deepStrictEqual([code, said], [141, ""]);
  strictEqual(standIn.node.topics.get("t")!.cursor, 1);
});

/** Runs the lines in the interactive shell, and returns the lines of its output. */
async function runScript(
  address: string,
  lines: readonly string[],
): Promise<{ out: string[]; errors: string[] }> {
  const child = startScript(address);
  await type(child, `${lines.join("\n")}\n`);
  const { stdout, stderr } = await child.output();
  const linesOf = (bytes: Uint8Array) => new TextDecoder().decode(bytes).split("\n").slice(0, -1);
  return { out: linesOf(stdout), errors: linesOf(stderr) };
}

Deno.test("the shell accepts the commands of the text protocol", async () => {
  await using node = await startTestNode();
  const lines = [
    "PING",
    "REGISTER t partitions=3 retention.ms=7d",
    "PUT t/2 it's",
    "GET t",
    "q",
    "PING",
  ];
  deepStrictEqual(await runScript(node.address, lines), {
    out: ["OK", "OK", "OK partition 2, offset 0", "it's"],
    errors: [],
  });
});

Deno.test("the shell stores a message as typed, unless it is one quoted string", async () => {
  await using node = await startTestNode();
  const verbatim = [
    "it's Bob's",
    'say  "hi"',
    '"a","b"',
    '"open',
    '{"a":  "x --key y", "b": -0}',
    'msg="curl -k x"',
    "ls -l - -0.5 -- x",
    "C:\\new",
    "curl -k example.com --key a -h",
    '"a  \\"b\\""',
    "x".repeat(900_000),
  ];
  const cases = [
    ...verbatim.map((text) => [text, `|${text}`]),
    [String.raw`"C:\data\new \u00e9"`, String.raw`|C:\data\new \u00e9`],
    [`'"a"'`, '|"a"'],
    ['""', "|"],
    ['"-"', "|-"],
    ["-- curl -k x", "|curl -k x"],
    ["--key 'a b' it's", "a b|it's"],
    ['-k a "-x"', "a|-x"],
    ["--key=a x y", "a|x y"],
  ];
  const { out, errors } = await runScript(node.address, [
    "register t",
    ...cases.map(([typed]) => `PUT t ${typed}`),
    "put t -kill me",
    "put t --kye a x",
    "put t --key",
    "put t -",
    'tail t --from earliest --no-follow --format "%k|%s\\n"',
  ]);
  deepStrictEqual(out.slice(1 + cases.length), cases.map(([, stored]) => stored), errors.join());
  match(
    errors.join("\n"),
    /^ERR -kill may be a flag.*\nERR unknown option.*\nERR .*missing.*\nERR .*standard input.*$/,
  );
});

Deno.test("the shell shows its equivalent of a redis-cli command", async () => {
  await using node = await startTestNode();
  const guesses = {
    "KEYS *": "topics",
    "XADD logs * msg hello": "put <topic> <message>",
    "XRANGE logs - +": "tail <topic> --from earliest --no-follow",
    "XLEN logs": "topics describe <topic>",
    "DEL old": "topics delete <topic>",
  };
  const { errors } = await runScript(node.address, Object.keys(guesses));
  deepStrictEqual(
    errors.map((line) => /Did you mean (.*)\?/.exec(line)?.[1]),
    Object.values(guesses),
  );
});
