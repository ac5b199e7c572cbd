/**
 * Sets up one seed: a real cluster with tokens, nginx for odd seeds, the services and a load.
 *
 * @module
 */

import { setTimeout as delay } from "node:timers/promises";
import { WalrusClient } from "../../../client/mod.ts";
import { LIBRARY_PACKAGE } from "../../../packaging/npm/mod.ts";
import { findFreePorts } from "../../../tools/local/mod.ts";
import { makeCertificates } from "../../cluster/certificates.ts";
import { startCommand } from "../../cluster/command.ts";
import { mustRun, PYTHON, type RunningCluster, withCluster } from "../../cluster/mod.ts";
import { withProxyProcess } from "../../cluster/proxy.ts";
import { mountSmallDisk } from "../../cluster/small_disk.ts";
import { serveTestIssuer } from "../../helpers/users/test_issuer.ts";
import { type Scene, TOKEN_SECONDS } from "./events.ts";
import { Service } from "./service.ts";

/** The services. The first one is the control. */
const ROLES = ["librdkafka", "member", "copier", "worker"];
const ACCESS = { password: "open sesame" };
const DISK_MIB = 1024;
const LOAD_INTERVAL_MS = 200;

interface SceneOptions extends Pick<Scene, "draw"> {
  /** The source of the nodes. */
  readonly checkout: string;
  /** The path of `service.js`, in a project with the packed client. */
  readonly program: string;
  /** An empty directory. */
  readonly folder: string;
  readonly hasProxy: boolean;
}

type Use = (scene: Scene) => Promise<void>;

/** Runs a scene for the duration of `use`. */
export async function withScene(options: SceneOptions, use: Use): Promise<void> {
  const { checkout, folder } = options;
  await using resources = new AsyncDisposableStack();
  const disk = `${folder}/disk`;
  await Deno.mkdir(disk);
  await mountSmallDisk(disk, DISK_MIB);
  resources.defer(async () => {
    await mustRun("umount", "--lazy", disk);
  });
  const issuer = resources.use(await serveTestIssuer());
  const provider = { isDown: false };
  resources.use(repeat(1000, async () => {
    for (const sub of provider.isDown ? [] : ROLES) {
      const token = await issuer.token({ sub, groups: ["shop"], lifetimeS: TOKEN_SECONDS });
      await Deno.writeTextFile(`${folder}/token`, token);
      await Deno.rename(`${folder}/token`, `${folder}/${sub}`);
    }
  }));
  await Deno.writeTextFile(`${folder}/password`, ACCESS.password);
  const environment = {
    WALRUS_OIDC_ISSUER: issuer.url,
    WALRUS_OIDC_AUDIENCE: "walrus",
    WALRUS_OIDC_CLOCK_SKEW: "1s",
    WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`,
  };
  await withCluster(
    environment,
    (running) => withClients({ ...options, ...running, disk, provider }, use),
    { access: ACCESS, dataDirOf: (id) => `${disk}/${id}`, script: `${checkout}/main.ts` },
  );
}

async function withClients(
  base: SceneOptions & RunningCluster & Pick<Scene, "disk" | "provider">,
  use: Use,
): Promise<void> {
  const { draw, folder, hasProxy, nodes, program } = base;
  const addresses = nodes.map((node) => node.clientAddress);
  await using admin = await WalrusClient.connect(addresses, ACCESS);
  await admin.createTopic("input", { partitions: draw("partitions", [2, 12]) });
  for (const topic of ["copies", "ballast"]) await admin.createTopic(topic);
  for (const grant of ["read topic *", "write topic *", "read group *"]) {
    const words = `cli --addr ${addresses} grant group:oidc:shop ${grant}`;
    const run = startCommand(words, { WALRUS_PASSWORD_FILE: `${folder}/password` });
    if (await run.code !== 0) throw new Error(run.text);
  }

  const [port] = findFreePorts(1) as [number];
  const { authority, certificate, key } = await makeCertificates(folder);
  const target = hasProxy ? `https://127.0.0.1:${port}` : addresses.join();
  const ours = ["env", `NODE_EXTRA_CA_CERTS=${authority}`, "node", program, LIBRARY_PACKAGE];
  const control = [PYTHON, `${import.meta.dirname}/control.py`, addresses.join()];
  const services = ROLES.map((role, i) =>
    new Service(role, [...i === 0 ? control : [...ours, role, target], `${folder}/${role}`])
  );
  const scene = { ...base, ...producerOf(admin), admin, services };
  const run = async () => {
    await using _load = repeat(LOAD_INTERVAL_MS, () => scene.produce({ count: 2 }));
    await using _copies = followCopies(admin, services[ROLES.indexOf("copier")]!);
    await use(scene).finally(() => Promise.all(services.map((each) => each.stop("SIGKILL"))));
  };
  if (!hasProxy) return await run();
  const settings = `upstream nodes { ${addresses.map((each) => `server ${each};`).join(" ")} }
    server { listen ${port} ssl; ssl_certificate ${certificate}; ssl_certificate_key ${key};
      error_log ${folder}/nginx.log; location / { proxy_pass http://nodes; } }`;
  await withProxyProcess({ program: "nginx", folder, port, settings }, run);
}

function producerOf(admin: WalrusClient): Pick<Scene, "expected" | "produce"> {
  const expected: Scene["expected"] = new Map();
  let nextId = 0;
  return {
    expected,
    async produce({ bytes = 0, count, handlerMs = 0 }) {
      await Promise.allSettled(Array.from({ length: count }, async () => {
        const id = nextId++;
        const value = `${id} ${handlerMs} `.padEnd(bytes, "x");
        expected.set(id, await admin.produce("input", { key: `${id}`, value }));
      }));
    },
  };
}

/** The copier is judged by its committed output. */
function followCopies(admin: WalrusClient, copier: Service): AsyncDisposable {
  let offset = 0;
  return repeat(LOAD_INTERVAL_MS, async () => {
    const fetched = await admin.fetch("copies", offset, { maxBytes: 2 ** 20 }).catch(() => null);
    for (const message of fetched?.messages ?? []) copier.onProcessed(parseInt(message.text()!));
    offset = fetched?.nextOffset ?? offset;
  });
}

function repeat(intervalMs: number, step: () => Promise<void>): AsyncDisposable {
  let isStopped = false;
  const loop = (async () => {
    for (; !isStopped; await delay(intervalMs)) await step();
  })();
  return {
    [Symbol.asyncDispose]() {
      isStopped = true;
      return loop;
    },
  };
}
