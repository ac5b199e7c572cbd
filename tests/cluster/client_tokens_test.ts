import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { type ClientOptions, type Message, WalrusClient } from "../../client/mod.ts";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { serveTestIssuer } from "../helpers/users/test_issuer.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { startCommand } from "./command.ts";
import { READY_TIMEOUT_MS, STOP_TIMEOUT_MS, until } from "./mod.ts";

const LIFETIME_SECONDS = 10;

/** Collects values until the loop ends. */
function collect(messages: AsyncIterable<Message>) {
  const values: string[] = [];
  (async () => {
    for await (const { value } of messages) values.push(new TextDecoder().decode(value!));
  })();
  return { values };
}

Deno.test("The client and the CLI log in with tokens", (t) =>
  inFolder(async (folder) => {
    await using resources = new AsyncDisposableStack();
    const issuer = resources.use(await serveTestIssuer());
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const dataDir = `${folder}/data`;
    const tokenFile = `${folder}/token`;
    const password = `${folder}/password`;
    await Deno.writeTextFile(password, "open sesame");
    const environment = {
      WALRUS_OIDC_ISSUER: issuer.url,
      WALRUS_OIDC_AUDIENCE: "walrus",
      WALRUS_OIDC_CLOCK_SKEW: "1s",
      WALRUS_CLUSTER_PASSWORD_FILE: password,
    };
    const access = { password: "open sesame" };
    const node = new LocalNode({ nodeId: 1, dataDir, raftPort, clientPort, environment, access });
    node.start();
    resources.defer(async () => {
      await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    });
    await node.ready({ timeoutMs: READY_TIMEOUT_MS });
    const walrus = (words: string, env = {}) =>
      resources.adopt(
        startCommand(words, { WALRUS_ADDR: node.clientAddress, ...env }),
        ({ child }) => {
          child.kill("SIGKILL");
        },
      );
    const cli = async (words: string, env = {}) => {
      const run = walrus(`cli ${words}`, env);
      return `${await run.code} ${run.text}`;
    };
    const connect = async (options: ClientOptions) =>
      resources.use(
        await WalrusClient.connect(node.clientAddress, { ...LONG_TIMEOUT, ...options }),
      );
    const sign = (seconds: number) => issuer.token({ groups: ["shop"], lifetimeS: seconds });
    const renewFile = async (seconds: number) => {
      await Deno.writeTextFile(`${tokenFile}.new`, `${await sign(seconds)}\n`);
      await Deno.rename(`${tokenFile}.new`, tokenFile);
    };
    const owner = { WALRUS_PASSWORD_FILE: password };
    const fromFile = { WALRUS_TOKEN_FILE: tokenFile };

    await t.step("whoami describes each login, and a flag overrides the environment", async () => {
      const token = { WALRUS_TOKEN: await sign(3600) };
      await renewFile(3600);
      assert.match(await cli("whoami"), /^1 user +not logged in\naccess +none: log in/);
      assert.match(await cli("whoami", token), /^0 user +oidc:billing\n.*access +none/s);
      for (const name of ["oidc:billing", "group:oidc:shop"]) {
        assert.equal(await cli(`grant ${name} read topic a*`, owner), "0 OK\n");
      }
      assert.match(
        await cli(`--token-file ${tokenFile} whoami`, owner),
        /^0 user +oidc:billing\nmethod +token\ngroups +group:oidc:shop\nexpires +\S+Z\naccess +read topic a\*\n$/,
      );
      for (const flag of [`--password-file ${password}`, `--data-dir ${dataDir}`]) {
        assert.match(
          await cli(`${flag} whoami`, token),
          /^0 user +@\w+\nmethod +password\naccess +full: superuser\n$/,
        );
      }
      await cli(`users add ann --new-password-file ${password}`, owner);
      assert.match(await cli("--user ann whoami", { ...token, ...owner }), /^0 user +ann\n/);
      assert.match(await cli("whoami", { ...token, ...owner }), /^2 .*Several logins/);
      assert.match(await cli("whoami", { WALRUS_TOKEN: await sign(-60) }), /^1 .*expired/);
      assert.match(await cli(`--token-file ${folder}/none whoami`), /^1 .*Can't get a token.*none/);
    });

    await t.step(
      "they outlive their tokens, and give the reason without a new one",
      async () => {
        await cli("grant group:oidc:shop alter cluster", owner);
        await renewFile(LIFETIME_SECONDS);
        let isDown = false;
        const token = () =>
          isDown ? Promise.reject(new Error("provider down")) : sign(LIFETIME_SECONDS);
        const writer = await connect({ token });
        const reader = await connect({ tokenFile });
        await writer.register("t");
        const reports = ["", ""];
        const loops = [
          reader.tail("t", {
            from: "earliest",
            group: "g",
            autoCommit: true,
            onError: (error) => reports[0] += `${error}`,
          }),
          reader.queue("t", "q", {
            autoAccept: true,
            onError: (error) => reports[1] += `${error}`,
          }),
        ].map(collect);
        const tail = walrus("cli tail t --from earliest", fromFile);
        const shell = walrus("cli", fromFile);
        const bench = (flags: string) =>
          walrus(`bench --connections 1 --depth 2 ${flags}`, fromFile);
        const benches = ["--tail", "--batch 2 --rate 50"].map((flags) =>
          bench(`--seconds ${3 * LIFETIME_SECONDS} ${flags}`)
        );
        const sent: string[] = [];
        while (benches.some(({ child }) => child.exitCode === null)) {
          await renewFile(LIFETIME_SECONDS);
          for (const method of ["put", "produce"] as const) {
            const values = [0, 1, 2].map((i) => `${sent.length + i}`);
            await Promise.all(values.map((value) => writer[method]("t", value)));
            sent.push(...values);
          }
          await delay(20);
        }
        for (const { code, text } of benches) assert.equal(await code, 0, text);
        const endless = bench("--seconds 600");
        shell.child.stdin.end("register u\nwhoami\n");
        await until("all clients have caught up", async () => {
          await renewFile(LIFETIME_SECONDS);
          return loops.every(({ values }) => values.length >= sent.length) &&
            tail.text.includes(`${sent.at(-1)}\n`) && shell.child.exitCode !== null;
        });
        assert.equal(await shell.code, 0, shell.text);
        assert.match(shell.text, /^OK.*oidc:billing/s);
        assert.deepEqual(tail.text.match(/^\d+$/gm), sent);
        assert.deepEqual(loops[0]!.values, sent);
        assert.deepEqual(loops[1]!.values.toSorted(), sent.toSorted());

        isDown = true;
        await renewFile(LIFETIME_SECONDS);
        await until(
          "each loop reports the expiry",
          () => [...reports, tail.text].every((text) => text.includes("expired")),
        );
        assert.equal(await endless.code, 1);
        assert.match(endless.text, /expired/);
        assert.doesNotMatch(reports.join() + tail.text + endless.text, /eyJ/);
        await assert.rejects(writer.produce("t", "x"), /expired.*provider down/);
        const waiting = writer.register("t");
        isDown = false;
        await waiting;
        assert.equal((await writer.produce("t", "x")).offset, sent.length);
        await renewFile(3600);
        await until(
          "each loop continues",
          () => loops.every(({ values }) => values.includes("x")) && tail.text.endsWith("x\n"),
        );
      },
    );
  }));
