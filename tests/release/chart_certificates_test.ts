import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { launchOptions } from "../../tools/local/local_node.ts";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { makeCertificates, makeClientCertificate } from "../cluster/certificates.ts";
import { READY_TIMEOUT_MS, STOP_TIMEOUT_MS } from "../cluster/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { shell } from "./artifacts.ts";
import { type Manifest, objectOf, render } from "./helm.ts";

const VALUES = {
  auth: { existingSecret: "auth" },
  tls: { existingSecret: "tls" },
  monitoring: { podMonitor: true, existingSecret: "metrics" },
  clientCertificates: {
    caConfigMap: "clients",
    required: true,
    existingSecret: "tools",
    acls: { "CN=billing,O=Shop\\, Ltd": ["read topic a*"] },
  },
  oidc: {
    issuers: { sso: { url: "https://127.0.0.1:1", audience: "walrus" } },
    signOn: {
      issuer: "sso",
      clientId: "a",
      consoleUrl: "https://a.test",
      existingSecret: "auth",
      sessionLifetime: "5m",
      cliClientId: "b",
      scopes: ["c", "d"],
    },
  },
};

/**
 * Copies a pod's Secrets and ConfigMaps from `folder` to its own root. Returns its variables for
 * logins.
 */
function mount(
  folder: string,
  { containers: [container], volumes }: Manifest,
): Record<string, string> {
  const root = `${folder}/${container.name}`;
  for (const { mountPath, name } of container.volumeMounts) {
    const { projected, secret } = volumes.find((one: Manifest) => one.name === name) ?? {};
    if (secret) cpSync(`${folder}/${secret.secretName}`, root + mountPath, { recursive: true });
    for (const { items, name } of projected?.sources.flatMap(Object.values) ?? []) {
      for (const { key, path } of items) {
        cpSync(`${folder}/${name}/${key}`, `${root}${mountPath}/${path}`);
      }
    }
  }
  return Object.fromEntries(
    container.env.filter(({ name }: Manifest) => /TLS|OIDC|PASSWORD|CERT|KEY/.test(name))
      .map(({ name, value }: Manifest) => [name, value.replace("/etc/", `${root}/etc/`)]),
  );
}

Deno.test("The chart's probes, Job, metrics and CLI work if certificates are required", () =>
  inFolder(async (folder) => {
    await using resources = new AsyncDisposableStack();
    await shell(folder, "mkdir auth tls metrics clients tools");
    for (const name of ["tls", "clients"]) await makeCertificates(`${folder}/${name}`);
    const issue = (subject: string) => makeClientCertificate(`${folder}/clients/ca`, { subject });
    const tools = await issue("/CN=tools");
    const billing = await issue("/O=Shop, Ltd/CN=billing");
    await shell(
      folder,
      `mv tls/{node,tls}.crt; mv tls/{node,tls}.key; mv ${tools.certificate} tools/tls.crt; mv ${tools.key} tools/tls.key
      for file in auth/password auth/client-secret metrics/password; do openssl rand -hex 16 >$file; done`,
    );
    const objects = await render(folder, { values: VALUES });
    const [pod, job] = ["StatefulSet", "Job"].map((kind) =>
      objectOf(objects, kind).spec.template.spec
    );
    const [raftPort, clientPort] = findFreePorts(2) as [number, number];
    const environment = mount(folder, pod);
    const node = new LocalNode({
      nodeId: 1,
      dataDir: `${folder}/data`,
      raftPort,
      clientPort,
      environment,
    });
    node.start();
    resources.defer(async () => {
      await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
    });
    await node.ready({ timeoutMs: READY_TIMEOUT_MS });
    const { args, program } = launchOptions(undefined);
    const run = (script: string, env: object) => {
      const variables = Object.entries(env).map((pair) => pair.join("=")).join(" ");
      return shell(
        folder,
        `export WALRUS_ADDR=${node.clientAddress} ${variables}
        walrus() { ${program} ${args.join(" ")} "$@"; }
        ${script}`,
      );
    };
    const curl = (rest: string) =>
      shell(
        folder,
        `curl -sSf --noproxy '*' --cacert tls/ca.crt https://${node.clientAddress}${rest}`,
      );

    await run(
      job.containers[0].args[0].replace("/etc/", `${folder}/users/etc/`).replace(
        "sleep 5",
        "exit 1",
      ),
      mount(folder, job),
    );
    for (const probe of ["startup", "liveness", "readiness"]) {
      await curl(pod.containers[0][`${probe}Probe`].httpGet.path);
    }
    assert.match(await run("walrus cli whoami", environment), /superuser/);
    await assert.rejects(
      run("walrus cli --tls-ca tls/ca.crt register t", {}),
      /certificate is required.*--client-cert/,
    );
    assert.match(
      await run(
        `walrus cli --tls-ca tls/ca.crt --client-cert ${billing.certificate} --client-key ${billing.key} whoami`,
        {},
      ),
      /read topic a\*/,
    );
    const { cert: { secret }, keySecret } =
      objectOf(objects, "PodMonitor").spec.podMetricsEndpoints[0].tlsConfig;
    const scrape = "/metrics -u prometheus:$(cat metrics/password)";
    await assert.rejects(curl(scrape), /error: 40[13]/);
    assert.match(
      await curl(
        `${scrape} --cert ${secret.name}/${secret.key} --key ${keySecret.name}/${keySecret.key}`,
      ),
      /^walrus_node_info/m,
    );
  }));
