/**
 * Builds and runs the examples of the guides on frameworks and tracing, with the real packages.
 * Each is installed into a temporary project, so that no lock file of ours has them.
 */

import assert from "node:assert/strict";
import { dirname } from "node:path";
import { WalrusClient } from "../../client/mod.ts";
import { buildLibraryPackage } from "../../packaging/npm/mod.ts";
import { ROOT } from "../../packaging/tools.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { until } from "../cluster/load.ts";
import { startTestNode } from "../helpers/test_node.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { blocksIn, Project } from "./project.ts";

/** The newest versions that run on Node.js 20. */
const PACKAGES = {
  nest:
    "@nestjs/core@11.2.16 @nestjs/common@11 @nestjs/platform-express@11 reflect-metadata@0.2.2 " +
    "rxjs@7.8.2 typescript@5.9.3 @types/node@20.19.43",
  next: "next@16.5.3 react@19.3.1 react-dom@19.3.1",
  function: "@google-cloud/functions-framework@5.0.5",
  worker: "wrangler@4.80.0",
  tracing: "kafkajs@2.2.4 @opentelemetry/api@1.9.1 @opentelemetry/sdk-trace-node@2.12.2 " +
    "@opentelemetry/instrumentation@0.223.0 @opentelemetry/instrumentation-kafkajs@0.32.0",
} as const;
const BLOCKS = blocksIn("docs/guides/frameworks.md");
/** What `nest new` generates, with the guide's two changes. */
const NEST_MAIN = `import { NestFactory } from "@nestjs/core";
import { OrdersModule } from "./orders.module";
NestFactory.create(OrdersModule).then((app) => app.enableShutdownHooks().listen(process.env.PORT!));`;
/** Replaces "`billed" in an example, so that the first call of its handler throws. */
const FAILING_ONCE = '`${process.env.HAS_FAILED ? "" : (() => { process.env.HAS_FAILED = "1"; ' +
  'throw new Error("the database is away"); })()}billed';

const library = Deno.makeTempDirSync({ prefix: "walrus_frameworks_" });
Deno.test.beforeAll(async () => {
  await buildLibraryPackage(library);
});
Deno.test.afterAll(() => Deno.remove(library, { recursive: true }));

interface Example {
  readonly project: Project;
  readonly client: WalrusClient;
  readonly address: string;
  /** A free port for the example's server. */
  readonly port: number;
}

/** Starts a node without topics, and installs a project with the guide's files below `name`. */
function withExample(name: keyof typeof PACKAGES, use: (example: Example) => Promise<void>) {
  return inFolder(async (folder) => {
    await using node = await startTestNode();
    await using client = await WalrusClient.connect(node.address);
    const project = new Project(folder);
    for (const { detail, text } of BLOCKS.filter(({ detail }) => detail.startsWith(`${name}/`))) {
      const path = detail.slice(name.length + 1);
      await Deno.mkdir(dirname(`${folder}/${path}`), { recursive: true });
      project.write(path, text.replace("`billed", FAILING_ONCE));
    }
    project.write("package.json", name === "function" ? '{ "type": "module" }' : "{}");
    await project.run(`npm install --no-audit --prefer-offline ${library}/*.tgz ${PACKAGES[name]}`);
    await use({ project, client, address: node.address, port: findFreePorts(1)[0]! });
  });
}

/** Posts an order as soon as the server listens, and returns the response. */
async function post(port: number, path: string, id: number): Promise<Record<string, number>> {
  await until("the server listens", async () => {
    const connection = await Deno.connect({ port }).catch(() => null);
    connection?.close();
    return connection !== null;
  });
  const response = await fetch(`http://127.0.0.1:${port}${path}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ id }),
  });
  const text = await response.text();
  assert(response.ok, text);
  return JSON.parse(text);
}

Deno.test("The NestJS example survives a late topic and an error, and commits at its stop", () =>
  withExample("nest", async ({ address, client, port, project }) => {
    project.write("src/main.ts", NEST_MAIN);
    await project.run(
      "tsc --strict --skipLibCheck --module nodenext --target es2023 --experimentalDecorators " +
        "--emitDecoratorMetadata --outDir dist src/main.ts",
    );
    await using app = project.start(`env PORT=${port} WALRUS_ADDR=${address} node dist/main.js`);
    await app.waitFor(/waits for that topic/);
    await client.createTopic("orders");
    assert.equal((await post(port, "/orders", 1)).offset, 0);
    await app.waitFor(/billed \{"id":1\}/);
    assert.match(app.output, /orders\/0@0 failed: .*database/);
    Deno.kill(app.pid, "SIGTERM");
    await app.ended();
    const group = await client.http<{ members: unknown[] }>("GET /v1/groups/billing");
    const [offsets] = await client.offsets("orders", { group: "billing" });
    assert.deepEqual([group.members, offsets!.committedOffset], [[], 1]);
  }));

Deno.test("The Next.js example survives a late topic, an error and a hot reload", () =>
  withExample("next", async ({ address, client, port, project }) => {
    const next = `env NEXT_TELEMETRY_DISABLED=1 PORT=${port} WALRUS_ADDR=${address} next`;
    await project.run("NEXT_TELEMETRY_DISABLED=1 WALRUS_ADDR=127.0.0.1:1 next build");
    {
      await using server = project.start(`${next} start`);
      await server.waitFor(/waits for that topic/);
      await client.createTopic("orders");
      await post(port, "/orders", 1);
      await server.waitFor(/billed \{"id":1\}/);
      assert.match(server.output, /orders\/0@0 failed: .*database/);
      await client.http("DELETE /v1/topics/orders");
      assert.equal(await server.ended(), 1, "no retry can help, so the server exits");
      await client.createTopic("orders");
    }
    await using server = project.start(`${next} dev`);
    await post(port, "/orders", 2);
    await server.waitFor(/billed \{"id":2\}/);
    await project.run("sed -i 's/}billed/}charged/' lib/billing.js");
    await until("the new code gets an order", async () => {
      await post(port, "/orders", 3);
      return server.output.includes("charged {");
    });
  }));

Deno.test("The function's example produces, and works off its queue", () =>
  withExample("function", async ({ address, client, port, project }) => {
    const start = (target: string) =>
      project.start(
        `env WALRUS_ADDR=${address} functions-framework --target=${target} --port=${port}`,
      );
    {
      await using order = start("order");
      await order.waitFor(/Serving function/);
      await client.createTopic("orders");
      for (const id of [0, 1]) assert.equal((await post(port, "/", id)).offset, id);
    }
    await using bill = start("bill");
    let accepted = 0;
    await until("both orders are billed", async () => {
      accepted += (await post(port, "/", 0)).accepted!;
      return accepted === 2;
    });
    await bill.waitFor(/the database is away/);
  }));

Deno.test("The Worker's example serves several requests, and works off its queue", () =>
  withExample("worker", async ({ address, client, port, project }) => {
    await project.run(`sed -i 's/127.0.0.1:8080/${address}/' wrangler.jsonc`);
    await using wrangler = project.start(
      "env WRANGLER_SEND_METRICS=false CLOUDFLARE_CF_FETCH_ENABLED=false XDG_CONFIG_HOME=$PWD " +
        `wrangler dev --test-scheduled --ip 127.0.0.1 --port ${port} --inspector-port 0`,
    );
    await wrangler.waitFor(/Ready on/);
    await client.createTopic("orders");
    for (const id of [0, 1, 2]) assert.equal((await post(port, "/", id)).offset, id);
    await until("all orders are billed", async () => {
      await (await fetch(`http://127.0.0.1:${port}/__scheduled`)).text();
      return [0, 1, 2].every((id) => wrangler.output.includes(`billed {"id":${id}}`));
    });
    await wrangler.waitFor(/the database is away/);
  }));

Deno.test("The tracing recipe continues a trace, in both directions with KafkaJS", () =>
  withExample("tracing", async ({ address, project }) => {
    project.write(
      "tracing.mjs",
      blocksIn("docs/guides/typescript-client.md").find(({ detail }) => detail === "tracing.mjs")!
        .text,
    );
    project.write("traces.cjs", Deno.readTextFileSync(`${ROOT}tests/npm/programs/traces.cjs`));
    const continued = (await project.run(`node traces.cjs ${address}`)).split("\n").sort();
    const receivers = ["KafkaJS", "queue", "tail"];
    assert.deepEqual(
      continued,
      ["KafkaJS", "ours"].flatMap((from) => receivers.map((to) => `${from}-${to}`)),
    );
  }));
