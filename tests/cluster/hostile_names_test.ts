/**
 * Sends hostile names through every route that has a name in its path: directly, through the
 * documented nginx, and through an nginx that resolves dots in paths. A tap in front of the node
 * records which path arrives.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { connect, createServer } from "node:net";
import { text } from "node:stream/consumers";
import { apiPath } from "../../client/common/api_path.ts";
import { InvalidRequestError, WalrusClient } from "../../client/mod.ts";
import { isPrincipal } from "../../server/common/acls.ts";
import { QUEUE_NAME_CHARS_MAX } from "../../server/features/queues/mod.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { openApiDocument } from "../../tools/reference/http_api.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder, skippable, whyNotInstalled } from "../helpers/world/mod.ts";
import { startCommand } from "./command.ts";
import { HOSTILE_PATH_NAMES as NAMES } from "./hostile_names.ts";
import { withCluster } from "./mod.ts";
import { documentedSettings, withProxyProcess } from "./proxy.ts";

const PASSWORD = "sesame-0123456789";
/** The name of a topic, a group, a queue, a user and a key that no request may change. */
const VICTIM = "victim";
/** The topic of the hostile queues and keys. */
const OWN = "own";

/** A route with the values of its path parameters. */
interface Call {
  readonly method: string;
  readonly segments: readonly string[];
  /** Whether the parameter with the hostile name accepts any text. */
  readonly isFree: boolean;
}

/** Returns one call for each text parameter of each route, with `name` in that parameter. */
function callsWith(name: string): Call[] {
  return Object.entries(openApi.paths).flatMap(([template, methods]) =>
    Object.entries(methods).flatMap(([method, { parameters = [] }]) => {
      const inPath = parameters.filter((each) => each.in === "path");
      const texts = inPath.filter(({ schema }) => schema.type === "string" && !schema.enum);
      return texts.map((hostile) => {
        const segments = template.split("/").slice(2).map((segment) => {
          const parameter = inPath.find(({ name }) => segment === `{${name}}`);
          if (parameter === undefined) return segment;
          if (parameter === hostile) return name;
          return texts.includes(parameter) ? OWN : `${parameter.schema.enum?.[0] ?? 1}`;
        });
        return { method: method.toUpperCase(), segments, isFree: !("pattern" in hostile.schema) };
      });
    })
  );
}
const openApi = openApiDocument();

/** Forwards connections to the node, and records the target of each one's first request. */
async function startTap(nodePort: number) {
  const targets: string[] = [];
  const server = createServer((client) => {
    const node = connect(nodePort, "127.0.0.1");
    client.once("data", (head) => targets.push(head.toString("latin1").split(" ")[1]!));
    for (const socket of [client, node]) socket.on("error", () => {});
    client.pipe(node).pipe(client);
    client.on("close", () => node.destroy());
    node.on("close", () => client.destroySoon());
  });
  const [port] = findFreePorts(1) as [number];
  await once(server.listen(port, "127.0.0.1"), "listening");
  return { port, targets, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
}

/** A way to the node. */
interface Way {
  readonly port: number;
  readonly prefix: string;
  /** Whether plain percent-encoding is safe, as other people's HTTP clients use it. */
  readonly keepsTargets: boolean;
}

/** Sends the target as it is. `fetch()` would resolve its dots. */
async function send({ port, prefix }: Way, method: string, target: string): Promise<string> {
  const options = { host: "127.0.0.1", port, method, path: prefix + target, agent: false };
  const [response] = await once(request({ ...options, auth: `:${PASSWORD}` }).end(), "response");
  return `${response.statusCode} ${await text(response)}`;
}

/** Returns the target as our own programs send it, or `null` if they reject the name. */
function ownTarget(segments: readonly string[]): string | null {
  try {
    return apiPath(segments);
  } catch (error) {
    assert(error instanceof InvalidRequestError);
    return null;
  }
}

async function callEveryRoute(way: Way, targets: string[], name: string): Promise<void> {
  const decoded = (target: string) => target.split("/").map(decodeURIComponent);
  for (const { isFree, method, segments } of callsWith(name)) {
    const own = ownTarget(segments);
    assert(own !== null || !isFree || name === "", `can't address ${segments}`);
    const foreign = way.keepsTargets ? `/v1/${segments.map(encodeURIComponent).join("/")}` : null;
    for (const target of new Set([own, foreign].filter((each) => each !== null))) {
      targets.length = 0;
      const response = await send(way, method, target);
      const what = `${method} ${target}: ${response}`;
      if (targets.length === 0) assert.match(response, /^4/, what);
      else assert.deepEqual(decoded(targets[0]!), decoded(target), what);
      if (target === own && isFree) {
        assert.doesNotMatch(response, /^5|nginx|no route|invalid path|unknown query/, what);
      }
    }
  }
}

/** Creates, lists, describes and deletes each kind of object that can have the name. */
async function useObjects(client: WalrusClient, name: string): Promise<void> {
  const paths = await createObjects(client, { name, topic: OWN });
  for (const path of paths) {
    const list = path.at(-2)!;
    const isListed = async () => {
      const page = await client.http<Record<string, { name: string }[]>>(`GET /v1/${list}`);
      return page[list]!.some((each) => each.name === name);
    };
    assert(await isListed(), `${path} is not listed`);
    assert.equal((await client.http<{ name: string }>(`GET ${apiPath(path)}`)).name, name);
    await client.http(`DELETE ${apiPath(path)}`);
    assert(!await isListed(), `${path} was not deleted`);
  }
  const { key } = await client.http<{ key: string }>(
    `GET ${apiPath(["topics", OWN, "keys", name])}`,
  );
  assert.equal(key, name);
}

/** Returns the paths of the objects, except that of the key. */
async function createObjects(
  client: WalrusClient,
  { name, topic }: { name: string; topic: string },
): Promise<string[][]> {
  await client.produce(topic, { key: name, value: "v" });
  const offsets = [{ partition: 0, offset: 1 }];
  await client.http(`POST ${apiPath(["groups", name, "offsets"])}`, { topic, offsets });
  const paths = [["groups", name]];
  if (name.length <= QUEUE_NAME_CHARS_MAX) {
    await client.queue(topic, name).alterRetry({ attempts: 3 });
    paths.push(["topics", topic, "queues", name]);
  }
  if (isPrincipal(name)) {
    const add = [{ operation: "read", resource: "topic", name: topic }];
    await client.http(`POST ${apiPath(["users", name, "acls"])}`, { add });
    paths.push(["users", name]);
  }
  return paths;
}

/** The operator's cleanup, which deleted a topic in 0.6.0. */
async function useCli(client: WalrusClient, flags: string): Promise<void> {
  const name = "app-/../../topics/victim";
  await createObjects(client, { name, topic: OWN });
  const commands = [
    `lookup ${OWN} ${name}`,
    `queues delete ${OWN} ${name} --yes`,
    "groups delete --pattern app-* --yes",
  ];
  for (const words of commands) {
    const run = startCommand(`cli ${flags} ${words}`, {});
    assert.equal(await run.code, 0, run.text);
  }
  await assert.rejects(client.http(`GET ${apiPath(["groups", name])}`), { code: "unknownGroup" });
  for (const topic of [".", ".."]) {
    await assert.rejects(client.produce(topic, "x"), InvalidRequestError);
  }
}

async function attack(way: Way, { folder, targets }: { folder: string; targets: string[] }) {
  const url = `http://127.0.0.1:${way.port}${way.prefix}`;
  await using client = await WalrusClient.connect(url, { ...LONG_TIMEOUT, password: PASSWORD });
  for (const topic of [VICTIM, OWN]) {
    await client.createTopic(topic, { partitions: 1, settings: { "cleanup.policy": "compact" } });
  }
  const paths = await createObjects(client, { name: VICTIM, topic: VICTIM });
  const stateOfVictim = async () => ({
    offsets: await client.http(`GET /v1/topics/victim/offsets?group=victim`),
    user: await client.http(`GET /v1/users/victim`),
    objects: (await Promise.all(paths.map((path) => client.http(`GET ${apiPath(path)}`)))).length,
  });
  const before = await stateOfVictim();
  for (const name of NAMES) await callEveryRoute(way, targets, name);
  for (const name of NAMES.filter((name) => name !== "")) await useObjects(client, name);
  await useCli(client, `--addr ${url} --password-file ${folder}/password`);
  assert.deepEqual(await stateOfVictim(), before);
}

/** Each changes the documented configuration. */
const NGINX_SETTINGS = {
  "the documented nginx": (documented: string) => documented.replace("443 ssl", "443"),
  "an nginx that resolves dots": () =>
    "server { listen 443; location /walrus/ { proxy_pass http://db1:8080/; } }",
};

for (const title of ["no proxy", "the documented nginx", "an nginx that resolves dots"] as const) {
  const missing = title === "no proxy" ? null : whyNotInstalled("nginx", "openssl");
  Deno.test({
    ...skippable(`A name never chooses the route, behind ${title}`, missing),
    fn: () =>
      inFolder(async (folder) => {
        await Deno.writeTextFile(`${folder}/password`, PASSWORD);
        await withCluster(
          { WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password` },
          async ({ clientPorts }) => {
            await using tap = await startTap(clientPorts[0]!);
            const seen = { folder, targets: tap.targets };
            if (title === "no proxy") {
              return await attack({ port: tap.port, prefix: "", keepsTargets: true }, seen);
            }
            const [port] = findFreePorts(1) as [number];
            // A host name shows that the configuration needs no resolver.
            const node = `localhost:${tap.port}`;
            const change = NGINX_SETTINGS[title];
            const settings = await documentedSettings("nginx", { change, folder, node, port });
            const way = { port, prefix: "/walrus", keepsTargets: title === "the documented nginx" };
            const proxy = { program: "nginx", folder, port, settings } as const;
            await withProxyProcess(proxy, () => attack(way, seen));
          },
          { nodes: 1, access: { password: PASSWORD } },
        );
      }),
  });
}
