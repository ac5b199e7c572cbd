import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { WalrusClient } from "../../client/mod.ts";
import { LONG_TIMEOUT, startFakeNode } from "../../tests/helpers/client/mod.ts";
import { startTestNode } from "../../tests/helpers/test_node.ts";
import { inFolder, testThatNeeds } from "../../tests/helpers/world/mod.ts";

const test = testThatNeeds("script");

const MAIN = fileURLToPath(new URL("../../main.ts", import.meta.url));
const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));
const WALRUS = `"${Deno.execPath()}" run -q -A --config "${CONFIG}" "${MAIN}"`;
const RESPONSE_TIMEOUT_MS = 60_000;
/** On a busy host, the fake node may be slow to accept a connection. */
const WAITING = "--wait 60s";
/**
 * `script` runs its command with the user's shell, which may be `/usr/sbin/nologin` or have other
 * exit behaviour.
 */
const SHELL = "/bin/sh";
/** Switches back from the terminal's alternate screen. */
const LEFT_SCREEN = "\x1b[?1049l";

/** The interactive shell in a pseudo-terminal, which the Linux command `script` provides. */
class Terminal {
  #text = "";
  #read = 0;
  readonly #child: Deno.ChildProcess;
  readonly #keys: WritableStreamDefaultWriter<Uint8Array>;
  readonly #ended: Promise<void>;
  #wake = () => {};

  constructor(words: string, environment: Record<string, string>) {
    // Without `exec`, some shells keep running, and exit with their own error after Ctrl-C.
    const command = `exec ${WALRUS} cli ${WAITING} ${words}`;
    this.#child = new Deno.Command("script", {
      args: ["-qfec", command, "/dev/null"],
      env: { SHELL, TERM: "xterm", DENO_NO_UPDATE_CHECK: "1", ...environment },
      stdin: "piped",
      stdout: "piped",
      stderr: "null",
    }).spawn();
    this.#keys = this.#child.stdin.getWriter();
    this.#ended = this.#collect();
  }

  /** All terminal output so far. */
  get text(): string {
    return this.#text;
  }

  async type(keys: string): Promise<void> {
    await this.#keys.write(new TextEncoder().encode(keys));
  }

  /** Waits until `text` appears after the previous match. */
  async shows(text: string): Promise<void> {
    const endMs = performance.now() + RESPONSE_TIMEOUT_MS;
    while (true) {
      const at = this.#text.indexOf(text, this.#read);
      if (at >= 0) {
        this.#read = at + text.length;
        return;
      }
      const leftMs = endMs - performance.now();
      ok(leftMs > 0, `${JSON.stringify(text)} is not in ${JSON.stringify(this.#text)}`);
      let timer: ReturnType<typeof setTimeout> | undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        timer = setTimeout(resolve, Math.min(leftMs, 200));
      });
      clearTimeout(timer);
    }
  }

  async exitCode(): Promise<number> {
    const { code } = await this.#child.status;
    await this.#ended;
    await this.#keys.close().catch(() => {});
    return code;
  }

  async #collect(): Promise<void> {
    const decoder = new TextDecoder();
    for await (const chunk of this.#child.stdout) {
      this.#text += decoder.decode(chunk, { stream: true });
      this.#wake();
    }
  }
}

test("walrus cli on a terminal has completion, help, error messages and history", async () => {
  await using standIn = await startTestNode();
  await using client = await WalrusClient.connect(standIn.address, LONG_TIMEOUT);
  await inFolder(async (home) => {
    const first = new Terminal(`--addr ${standIn.address}`, { XDG_STATE_HOME: home });
    await first.shows("walrus> ");
    await first.type("reg");
    await first.type("\t");
    await first.shows("register ");
    await first.type("web-logs\r");
    await first.shows("OK");
    await first.shows("walrus> ");
    await first.type(`put web-logs "two  words"\r`);
    await first.shows("OK");
    await first.shows("walrus> ");
    await first.type("get w");
    await first.type("\t");
    await first.shows("web-logs ");
    await first.type("\r");
    await first.shows("two  words");
    await first.shows("walrus> ");
    await first.type("get web-logs\r");
    await first.shows("EMPTY");
    await first.shows("walrus> ");
    await first.type("sttae x\r");
    await first.shows("Did you mean state?");
    await first.shows("walrus> ");
    await first.type("tail web-logs --from earliest\r");
    await first.shows("two  words");
    await client.put("web-logs", "and more");
    await first.shows("and more");
    await first.type("\x03"); // Ctrl-C stops the tail, not the shell
    await first.shows("walrus> ");
    await first.type("watch\r");
    await first.shows("1 of 1 nodes live");
    await first.type("\x03");
    await first.shows("walrus> ");
    await first.type("watch\r");
    await first.shows("Press q to quit.");
    await first.type("q");
    await first.shows(LEFT_SCREEN);
    await first.shows("walrus> ");
    await first.type("nodes remove ");
    await first.type("\t");
    await first.shows("1 ");
    await first.type("\x15");
    await first.type("help tail\r");
    await first.shows("tail logs --no-follow");
    await first.shows("walrus> ");
    await first.type("\x04"); // Ctrl-D
    strictEqual(await first.exitCode(), 0);

    const second = new Terminal(`--addr ${standIn.address}`, { XDG_STATE_HOME: home });
    await second.shows("walrus> ");
    await second.type("\x1b[A\x1b[A\x1b[A\x1b[A"); // four lines up, to the mistyped one
    await second.shows("sttae x");
    await second.type("\x15quit\r");
    strictEqual(await second.exitCode(), 0);
    strictEqual((await client.offsets("web-logs"))[0]!.lastStableOffset, 2);
  });
});

test("walrus cli watch exits on q and on Ctrl-C", async () => {
  await using standIn = await startTestNode();
  for (const key of ["q", "\x03"]) {
    const terminal = new Terminal("watch", { WALRUS_ADDR: standIn.address });
    await terminal.shows("Press q to quit.");
    await terminal.type(key);
    await terminal.shows(LEFT_SCREEN);
    strictEqual(await terminal.exitCode(), 0);
  }
});

test("walrus cli watch keeps running in the background if its output is a file", async () => {
  await using standIn = await startTestNode();
  const watch = `${WALRUS} cli ${WAITING} watch --json --count 1`;
  // `set -m` gives the job its own process group, as an interactive shell does. `wait` also returns
  // if the job stops.
  const script = `bash -c 'set -m; ${watch} > /dev/null & wait $!'`;
  const { code } = await new Deno.Command("script", {
    args: ["-qec", script, "/dev/null"],
    env: { SHELL, DENO_NO_UPDATE_CHECK: "1", WALRUS_ADDR: standIn.address },
  }).output();
  strictEqual(code, 0);
});

test("walrus cli on a terminal returns to the prompt on Ctrl-C", async () => {
  await using standIn = await startFakeNode();
  await inFolder(async (home) => {
    const terminal = new Terminal(`--addr ${standIn.address}`, { XDG_STATE_HOME: home });
    await terminal.shows("walrus> ");
    standIn.node.behaviour = "unable";
    standIn.node.httpResponse = () => "HTTP/1.1 503 .\r\n\r\n{}";
    await Deno.writeTextFile(`${home}/lines`, "a\nb\n");
    for (const command of ["check --within 3600s", `put t --file ${home}/lines`]) {
      const before = standIn.node.requests.length;
      await terminal.type(`${command}\r`);
      while (standIn.node.requests.length === before) {
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
      await terminal.type("\x03");
      await terminal.shows("walrus> ");
    }
    await terminal.type("quit\r");
    strictEqual(await terminal.exitCode(), 0);
  });
});

test("walrus cli prompts for a password without echoing or saving it", async () => {
  await inFolder(async (home) => {
    await using node = await startTestNode({}, { dataDir: home });
    const environment = { WALRUS_ADDR: node.address, XDG_STATE_HOME: home };
    const typeTwice = async (terminal: Terminal) => {
      await terminal.shows("New password for alice: ");
      await terminal.type("open sesame\r");
      await terminal.shows("Confirm password: ");
      await terminal.type("open sesame\r");
      await terminal.shows("OK");
    };
    const command = new Terminal(`--data-dir ${home} users add alice --yes`, environment);
    await typeTwice(command);
    strictEqual(await command.exitCode(), 0);
    const prompt = new Terminal(`--data-dir ${home}`, environment);
    await prompt.shows("walrus> ");
    await prompt.type("users password alice\r");
    await typeTwice(prompt);
    await prompt.shows("walrus> ");
    await prompt.type("users password alice\r");
    await prompt.shows("New password for alice: ");
    await prompt.type("\x03");
    await prompt.shows("Nothing was changed.");
    await prompt.type("quit\r");
    strictEqual(await prompt.exitCode(), 0);
    for (const terminal of [command, prompt]) ok(!terminal.text.includes("sesame"));
    const history = await Deno.readTextFile(`${home}/walrus/history`);
    deepStrictEqual(history.trim().split("\n").length, 2, history);
  });
});

test("AUTH changes the shell's user, and is not saved in the history", async () => {
  await inFolder(async (home) => {
    await using node = await startTestNode({}, { dataDir: home });
    const environment = { WALRUS_ADDR: node.address, XDG_STATE_HOME: home };
    await Deno.writeTextFile(`${home}/password`, "it's  sesame");
    const add = `--data-dir ${home} users add alice --yes --new-password-file ${home}/password`;
    strictEqual(await new Terminal(add, environment).exitCode(), 0);
    // Without a login, the shell cannot see that the node is ready.
    const prompt = new Terminal("--wait 0s", environment);
    const steps = [
      ["AUTH alice it's  sesame", "OK"],
      ["auth alice wrong", "ERR"],
      ["whoami", "user     alice"],
    ] as const;
    for (const [line, response] of steps) {
      await prompt.shows("walrus> ");
      await prompt.type(`${line}\r`);
      await prompt.shows(response);
    }
    await prompt.type("q\r");
    strictEqual(await prompt.exitCode(), 0);
    strictEqual(await Deno.readTextFile(`${home}/walrus/history`), "whoami\nq\n");
  });
});

test("walrus cli topics delete prompts for confirmation on a terminal", async () => {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
  const register = async () => {
    await client.register("t");
    await client.produce("t", Array.from({ length: 1200 }, () => "x"));
  };
  const isThere = () => client.state("t").then(() => true, () => false);
  await inFolder(async (home) => {
    const environment = { WALRUS_ADDR: node.address, XDG_STATE_HOME: home };
    await register();
    for (const [keys, code] of [["\r", 1], ["\x04", 1], ["y\r", 0]] as const) {
      ok(await isThere());
      const terminal = new Terminal("topics delete t", environment);
      await terminal.shows("Delete t with 1,200 messages, and all that arrive until then? [y/N] ");
      await terminal.type(keys);
      strictEqual(await terminal.exitCode(), code);
    }
    ok(!await isThere());

    await register();
    const prompt = new Terminal("", environment);
    await prompt.shows("walrus> ");
    for (const keys of ["n\r", "\x03"]) {
      await prompt.type("topics delete t\r");
      await prompt.shows("[y/N] ");
      await prompt.type(keys);
      await prompt.shows("walrus> ");
      ok(await isThere());
    }
    await prompt.type("topics delete t\r");
    await prompt.shows("[y/N] ");
    await prompt.type("yes\r");
    await prompt.shows("OK");
    await prompt.shows("walrus> ");
    ok(!await isThere());
    await prompt.type("quit\r");
    strictEqual(await prompt.exitCode(), 0);
  });
});
