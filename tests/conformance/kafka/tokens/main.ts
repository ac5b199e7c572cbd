/**
 * Runs client libraries with short-lived tokens against three nodes: `main.ts DRIVER…`.
 * `../tokens.sh` calls it.
 *
 * Each argument is a command with one word per line, and ends with the client's name. The output
 * has one line per client: PASS or FAIL, the name, and the counts or the first problem.
 * `../../README.md` describes the phases.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { WalrusClient } from "../../../../client/mod.ts";
import { pause, type RunningCluster, until, withCluster } from "../../../cluster/mod.ts";
import { LONG_TIMEOUT } from "../../../helpers/client/mod.ts";
import { CLIENT_SECRET, OidcProvider } from "../../../helpers/oidc_provider.ts";
import { usersBy } from "../../../helpers/users.ts";
import { inFolder } from "../../../helpers/world/mod.ts";
import { Driver } from "../hostile/driver.ts";
import { PARTITIONS, TokenHistory } from "./history.ts";

const LIFETIME_MS = 15_000;
const SKEW_MS = 10_000;
/** No session lasts longer than this without a new token. */
const SESSION_MS = LIFETIME_MS + SKEW_MS;
const RENEW_INTERVAL_MS = 3000;
const OUTAGE_MS = 4000;
/** Time for which the clients keep trying after their sessions have ended. */
const LOCKOUT_MS = 5000;
const AUDIENCE = "walrus";
const PASSWORD = "cluster-password";
/** These libraries don't implement KIP-368, so they are disconnected at the end of each session. */
const NO_REAUTHENTICATION = ["aiokafka", "kafka-go"];

interface Site {
  readonly running: RunningCluster;
  readonly provider: OidcProvider;
  readonly admin: WalrusClient;
}

/**
 * Owns the drivers, and takes them through the phases. A client that fails doesn't stop the others.
 */
class Scenario implements AsyncDisposable {
  readonly #site: Site;
  readonly #drivers: ReadonlyMap<string, Driver<TokenHistory>>;
  /** The first problem of each client. */
  readonly #problems = new Map<string, string>();

  constructor(site: Site, drivers: ReadonlyMap<string, Driver<TokenHistory>>) {
    this.#site = site;
    this.#drivers = drivers;
  }

  async run(): Promise<void> {
    const { provider, running } = this.#site;
    await this.#untilProgress("the first login");

    provider.rotateKeys();
    await pause(SESSION_MS);
    await this.#untilProgress("the key rotation");
    for (const [name, { history }] of this.#drivers) {
      if (NO_REAUTHENTICATION.includes(name)) continue;
      this.#note(name, history.errors.map((error) => `before any fault: ${error}`));
    }

    // The kill makes clients log in while the provider is down.
    await provider.stop();
    await running.nodes[0]!.kill();
    await pause(OUTAGE_MS);
    await provider.listen();
    await this.#untilProgress("the outage and the kill");

    await running.restart();
    provider.rotateKeys();
    await pause(SESSION_MS);
    await this.#untilProgress("the restart and the second key rotation");

    await this.#lockOut();
  }

  /** Prints the verdicts to stdout, and the libraries' errors to stderr. */
  print(): void {
    for (const [name, { history: { acknowledged, consumed, errors } }] of this.#drivers) {
      for (const error of new Set(errors)) console.error(`${name}: ${error}`);
      const problem = this.#problems.get(name);
      const counts = `acknowledged=${acknowledged.size} consumed=${consumed.size}`;
      console.log(problem === undefined ? "PASS" : "FAIL", name, problem ?? counts);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#drivers.values()].map((driver) => driver.kill()));
  }

  /**
   * Lets all tokens expire, and checks the log. It compares creation times, so a slow host causes
   * no failure.
   */
  async #lockOut(): Promise<void> {
    const { admin, provider } = this.#site;
    await provider.stop();
    const endMs = Date.now() + SESSION_MS;
    await until("all sessions have ended", () => Date.now() > endMs);
    const marker = `marker:${Date.now()}`;
    await Promise.all([...this.#drivers.keys()].map((name) => admin.produce(name, [marker])));
    await pause(LOCKOUT_MS);
    for (const [name, driver] of this.#drivers) {
      await driver.kill();
      const stored = await readTopic(admin, name);
      stored.delete(marker);
      this.#note(name, driver.history.compare(stored, endMs));
    }
  }

  /** Waits until each client has written and read a new message in each partition. */
  async #untilProgress(event: string): Promise<void> {
    const nowMs = Date.now();
    await Promise.all([...this.#drivers].map(async ([name, driver]) => {
      await until(`progress after ${event}`, () => {
        this.#note(name, driver.problems());
        return this.#problems.has(name) || driver.history.hasPassed(nowMs);
      }).catch((error) => this.#note(name, [error.message]));
      console.error(`waited ${Date.now() - nowMs} ms for ${name} after ${event}`);
    }));
  }

  #note(name: string, [problem]: readonly string[]): void {
    if (problem !== undefined && !this.#problems.has(name)) this.#problems.set(name, problem);
  }
}

async function readTopic(admin: WalrusClient, topic: string): Promise<Set<string>> {
  const values = new Set<string>();
  const decoder = new TextDecoder();
  for (const partition of PARTITIONS) {
    for (let offset = 0;;) {
      const { messages } = await admin.fetch(`${topic}/${partition}`, offset);
      if (messages.length === 0) break;
      for (const { value } of messages) values.add(decoder.decode(value!));
      offset = messages.at(-1)!.offset + 1;
    }
  }
  return values;
}

/** Creates a client's topic. Its principal may write, and the group in its token may read. */
async function prepareTopic(admin: WalrusClient, name: string): Promise<void> {
  await admin.createTopic(name, { partitions: PARTITIONS.length });
  await usersBy(admin).grant(`oidc:${name}`, [{ operation: "write", resource: "topic", name }]);
  await usersBy(admin).grant("group:oidc:readers", [
    { operation: "read", resource: "topic", name },
    { operation: "read", resource: "group", name: `${name}*` },
  ]);
}

/** Writes the token file `folder/NAME` of each client, and renews it while the provider is up. */
async function renewTokenFiles(provider: OidcProvider, folder: string): Promise<Disposable> {
  const renew = async () => {
    for (const name of commands.keys()) {
      Deno.writeTextFileSync(`${folder}/next`, await provider.requestToken(name));
      Deno.renameSync(`${folder}/next`, `${folder}/${name}`);
    }
  };
  await renew();
  const timer = setInterval(() => renew().catch(() => {}), RENEW_INTERVAL_MS);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

const commands = new Map(
  Deno.args.map((text) => text.split("\n")).map((words) => [words.at(-1)!, words]),
);
await inFolder(async (folder) => {
  await using provider = await OidcProvider.start({
    audience: AUDIENCE,
    tokenLifetimeSeconds: LIFETIME_MS / 1000,
    clients: [...commands.keys()].map((name) => ({ client_id: name })),
    configuration: { extraTokenClaims: () => ({ groups: ["readers"] }) },
  });
  await Deno.writeTextFile(`${folder}/password`, PASSWORD);
  const access = { password: PASSWORD };
  await withCluster({
    WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`,
    WALRUS_OIDC_ISSUER: provider.issuer,
    WALRUS_OIDC_AUDIENCE: AUDIENCE,
    WALRUS_OIDC_CLOCK_SKEW: `${SKEW_MS}ms`,
    WALRUS_GROUP_INITIAL_REBALANCE_DELAY_MS: "0",
  }, async (running) => {
    const { addresses } = running.cluster;
    await using admin = await WalrusClient.connect(addresses, { ...LONG_TIMEOUT, ...access });
    for (const name of commands.keys()) await prepareTopic(admin, name);
    using _renewal = await renewTokenFiles(provider, folder);
    const drivers = new Map([...commands].map(([name, command]) => {
      const args = [addresses, `${folder}/${name}`, provider.tokenUrl, CLIENT_SECRET];
      return [name, new Driver([...command, ...args], new TokenHistory())];
    }));
    await using scenario = new Scenario({ admin, provider, running }, drivers);
    await scenario.run();
    for (const { options: { nodeId } } of running.nodes) {
      for (const line of running.logOf(nodeId)) console.error(`node ${nodeId} | ${line}`);
    }
    scenario.print();
  }, { access });
});
