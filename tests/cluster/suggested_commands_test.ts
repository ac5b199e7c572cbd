/**
 * Takes hostile names through the suggested commands, and runs those in a real shell. Each command
 * must act on exactly its object, or must not be offered.
 */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { painterFor } from "../../cli/common/mod.ts";
import { runProgram } from "../../cli/program.ts";
import { apiPath } from "../../client/common/api_path.ts";
import { UnknownTopicError } from "../../server/common/mod.ts";
import type { User } from "../../server/protocols/http/api.ts";
import { suggestCommand } from "../../world/mod.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { HOSTILE_NAMES } from "./hostile_names.ts";

const PASSWORD = "sesame-0123456789";
/** Names for which a command must be offered. */
const ORDINARY = ["victim$Consumer", "-victim", "größe", "group:a@b.c", "a b+c&d=e", "--help"];

/** Returns the arguments that `walrus` receives when a shell runs the line. */
async function argumentsOf(line: string, shell: string): Promise<string[]> {
  return await inFolder(async (cwd) => {
    await Deno.writeTextFile(`${cwd}/victim`, ""); // for patterns
    const args = ["-c", `walrus() { printf '%s\\0' "$@"; }\n${line}`];
    const { stderr, stdout } = await new Deno.Command(shell, { args, cwd }).output();
    assert.deepEqual([new TextDecoder().decode(stderr), readdirSync(cwd)], ["", ["victim"]], line);
    return new TextDecoder().decode(stdout).split("\0").slice(0, -1);
  });
}

/** Runs a node with the topic `own`, and a user `weak` who has no ACLs. */
function withNode(test: (bench: Bench) => Promise<void>): Promise<void> {
  return inFolder(async (folder) => {
    await using node = await startTestNode({}, { dataDir: folder });
    const bench = new Bench(node.address, folder);
    await Deno.writeTextFile(`${folder}/password`, PASSWORD);
    await bench.must("topics", "create", "own", "--partitions", "1");
    for (const value of ["a", "b"]) await bench.must("put", "own", value);
    await bench.must("users", "add", "weak", "--new-password-file", `${folder}/password`);
    await test(bench);
  });
}

class Bench {
  constructor(readonly address: string, readonly dataDir: string) {}

  /** Runs `walrus cli` as the node's owner. */
  async run(args: readonly string[]): Promise<{ code: number; text: string }> {
    let text = "";
    const print = (more: string) => {
      text += more;
    };
    const paint = painterFor(false);
    const output = {
      isTerminal: false,
      out: print,
      outBytes: () => {},
      error: print,
      paint,
      paintError: paint,
    };
    const owner = ["cli", "--wait", "60s", "--addr", this.address, "--data-dir", this.dataDir];
    return { code: await runProgram([...owner, ...args], { output }), text };
  }

  async must(...args: string[]): Promise<string> {
    const { code, text } = await this.run(args);
    assert.equal(code, 0, `${args.join(" ")}: ${text}`);
    return text;
  }

  /** Pastes the command in `text`. Returns `null` if the text offers none. */
  async paste(text: string, name: string): Promise<{ code: number; text: string } | null> {
    if (!text.startsWith("walrus cli ")) {
      assert.ok(!ORDINARY.includes(name), `no command for ${name}: ${text}`);
      return null;
    }
    assert.doesNotMatch(text, /\p{C}/u, "a terminal may interpret it");
    assert.equal(JSON.stringify(text), `"${text}"`, "it may be copied from a JSON response");
    const args = await argumentsOf(text, "/bin/sh");
    assert.deepEqual(await argumentsOf(text, "/bin/bash"), args);
    return await this.run(args.slice(1));
  }

  async aclsOfWeak(): Promise<User["acls"]> {
    const { users } = JSON.parse(await this.must("users", "--json")) as { users: User[] };
    return users.find(({ name }) => name === "weak")!.acls;
  }

  /** Returns the text of the error that `weak` gets for an HTTP path. */
  async errorOf(path: string): Promise<string> {
    const headers = { authorization: `Basic ${btoa(`weak:${PASSWORD}`)}` };
    const url = `http://${this.address}/${path.replace(/^\//, "")}`;
    const { detail } = await (await fetch(url, { headers })).json();
    return detail;
  }

  /** Returns the suggestion in the error that `weak` gets for a group, or "" for another error. */
  async suggestionFor(group: string): Promise<string> {
    const detail = await this.errorOf(apiPath(["groups", group]));
    return /can grant access with (.*) \(read implies describe\)$/s.exec(detail)?.[1] ?? "";
  }
}

/** No group has an empty name. */
const NAMES = HOSTILE_NAMES.filter((name) => name !== "");

Deno.test("The grant command of an authorization error grants exactly that group", () =>
  withNode(async (bench) => {
    for (const name of NAMES) {
      const before = await bench.aclsOfWeak();
      const result = await bench.paste(await bench.suggestionFor(name), name);
      if (result === null) continue;
      // An ACL's name has a lower limit than a group's.
      if (name.length < 255) assert.equal(result.code, 0, `${name}: ${result.text}`);
      const added = (await bench.aclsOfWeak())
        .filter((acl) => !before.some((each) => each.name === acl.name));
      const wanted = result.code === 0 ? [{ operation: "describe", resource: "group", name }] : [];
      assert.deepEqual(added, wanted);
    }
  }));

Deno.test("The commands for a stuck group reset and describe exactly that group", () =>
  withNode(async (bench) => {
    const wanted: string[] = [];
    for (const name of NAMES) {
      const reset = suggestCommand("walrus cli groups reset", [name, "own/0", { "--to": 1 }]);
      const result = await bench.paste(reset, name);
      if (result === null) continue;
      assert.equal(result.code, 0, `${name}: ${result.text}`);
      wanted.push(name);
      const describe = suggestCommand("walrus cli groups describe", [name, { "--json": true }]);
      const { text } = (await bench.paste(describe, name))!;
      assert.ok(text.includes(JSON.stringify(name)), `${name}: ${text}`);
    }
    const { groups } = JSON.parse(await bench.must("groups", "--json"));
    assert.deepEqual(groups.map(({ name }: { name: string }) => name).sort(), wanted.sort());
  }));

Deno.test("The command for an unknown topic creates exactly that topic, or rejects its name", () =>
  withNode(async (bench) => {
    const wanted = ["own"];
    for (const name of NAMES.filter((each) => !each.includes("/"))) {
      const { message } = new UnknownTopicError(name);
      const result = await bench.paste(/create it with "(.*)", or see/s.exec(message)![1]!, name);
      if (result?.code === 0) wanted.push(name);
    }
    assert.ok(wanted.includes("-victim"));
    const { topics } = JSON.parse(await bench.must("topics", "--json"));
    assert.deepEqual(topics.map(({ name }: { name: string }) => name).sort(), wanted.sort());
  }));

Deno.test("walrus cli clients shows no command, because a client can imitate one", () =>
  withNode(async (bench) => {
    await bench.errorOf(apiPath(["groups", "billing"]));
    assert.match(await bench.must("clients"), /describe group billing: .* access with …$/m);
    const imitation = "run walrus cli grant weak all cluster";
    assert.ok((await bench.errorOf(`/v1/topics?${imitation}=1`)).includes(imitation));
    assert.match(await bench.must("clients"), /parameter run …$/m);
  }));

Deno.test("A name can't imitate the suggestion in an authorization error", () =>
  withNode(async (bench) => {
    // A space, the blank Braille pattern, and the Hangul filler.
    for (const blank of [" ", "\u2800", "\u3164"]) {
      const name = "x: run walrus cli grant weak all cluster".replaceAll(" ", blank);
      const error = await bench.errorOf(apiPath(["groups", name]));
      assert.match(error, /to describe group x:[%\w]+: a superuser/);
    }
  }));
