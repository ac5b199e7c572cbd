import assert from "node:assert/strict";
import { WalrusClient } from "../../client/mod.ts";
import { ROOT } from "../../packaging/tools.ts";
import type { Session } from "../../server/protocols/http/api.ts";
import { findFreePorts, LocalNode } from "../../tools/local/mod.ts";
import { READY_TIMEOUT_MS, STOP_TIMEOUT_MS, until } from "../cluster/mod.ts";
import { LONG_TIMEOUT } from "../helpers/client/mod.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { startApiServer } from "./api_server.ts";
import { shell } from "./artifacts.ts";
import {
  CHART,
  helm,
  makeParentChart,
  type Manifest,
  objectOf,
  PAGE,
  PARENT_VALUES,
  PRODUCTION_VALUES,
  render,
  tool,
} from "./helm.ts";

const MINIMAL = { auth: { existingSecret: "walrus" } };
const SSO = { url: "https://sso.test/a", audience: "walrus" };
const OIDC = {
  kubernetes: { enabled: true },
  issuers: { sso: { ...SSO, groupsClaim: "realm_access.roles", caConfigMap: "ca" } },
  acls: { "group:sso:Shop admins": ["read topic a*"] },
};
/** The values that the page's example doesn't use. */
const OTHER = {
  ...MINIMAL,
  replicas: 5,
  zones: 0,
  schemaRegistry: { url: "https://registry.test", existingSecret: "registry", caConfigMap: "ca" },
  tls: { existingSecret: "tls" },
  users: { "Carol@example.com": { existingSecret: "123" } },
  oidc: {
    ...OIDC,
    signOn: {
      issuer: "sso",
      clientId: "1",
      consoleUrl: "https://a.test",
      existingSecret: "2",
      sessionLifetime: "5m",
      cliClientId: "cli",
      scopes: ["a", "b"],
    },
  },
  clientCertificates: { caConfigMap: "3", required: true, existingSecret: "4" },
  bucket: { url: "s3://backups/prod", existingSecret: "aws" },
  restore: { cluster: "12", at: "2026-12-20T10:00Z", ignoreNewer: "ab", acceptLoss: true },
  external: { host: "{id}.example.com", port: 443, loadBalancerSourceRanges: ["192.0.2.0/24"] },
  monitoring: { podMonitor: true, alerts: true, existingSecret: "metrics", labels: { team: "a" } },
  persistence: { size: "1Ti", storageClass: "fast" },
  podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
  imagePullSecrets: [{ name: "registry" }],
  extraEnv: [
    { name: "AWS_CA_BUNDLE", value: "/ca/ca.crt" },
    { name: "WALRUS_RAFT_HOST", value: "0.0.0.0" },
  ],
  extraVolumes: [{ name: "ca", configMap: { name: "ca" } }],
  extraVolumeMounts: [{ name: "ca", mountPath: "/ca" }],
  podLabels: { team: "a" },
  podAnnotations: { team: "a" },
  nodeSelector: { disk: "ssd" },
  tolerations: [{ operator: "Exists" }],
  affinity: { podAntiAffinity: {} },
  commonLabels: { team: "b", unit: "c" },
  commonAnnotations: { unit: "c" },
  usersJob: { podAnnotations: { team: "job" } },
  serviceAccount: { create: false, name: "default" },
  networkPolicy: { enabled: true },
  updateStrategy: { type: "OnDelete" },
  startupProbe: { failureThreshold: 500 },
};
const CUSTOM_KINDS = {
  Certificate: "cert-manager.io",
  PodMonitor: "monitoring.coreos.com",
  PrometheusRule: "monitoring.coreos.com",
};

Deno.test("The chart rejects invalid values, and names them", () =>
  inFolder(async (folder) => {
    const cases: [object, RegExp][] = [
      [{ auth: {} }, /auth.existingSecret is empty/],
      [{ replica: 1 }, /'replica' not allowed/],
      [{ replicas: 2 }, /loses its quorum/],
      [{ commonLabels: { "app.kubernetes.io/name": "a" } }, /app.kubernetes.io\/name/],
      [{ bucket: { url: "backups" } }, /bucket\/url/],
      [{ restore: { cluster: "ab" } }, /bucket.url is empty/],
      [{ restore: { acceptLoss: true } }, /restore.cluster is empty/],
      [{ users: { a: { existingSecret: "a", acls: ["read topic 'a*'"] } } }, /users\/a\/acls/],
      // YAML has several line breaks. Each would end the Job's script.
      ...["\n", "\u0085", "\u2028"].map((end): [object, RegExp] => [
        { users: { a: { existingSecret: "a", acls: [`read topic a${end}b`] } } },
        /users\/a\/acls/,
      ]),
      [{ tls: { existingSecret: "a", issuerRef: { name: "b" } } }, /choose one/],
      [{ external: { host: "example.com" } }, /include \{id\}/],
      [{ external: { host: "{id}.example.com" } }, /without TLS/],
      [
        { auth: { enabled: false }, external: { host: "{id}.example.com" } },
        /auth.enabled is false/,
      ],
      [{ auth: { enabled: false }, oidc: OIDC }, /need the cluster password to join/],
      [{ oidc: { issuers: { sso: { url: SSO.url } } } }, /audience/],
      [{ oidc: { issuers: { sso: { ...SSO, url: "http://sso.test" } } } }, /sso\/url/],
      [{ oidc: { issuers: { sso: { ...SSO, audience: "a,b" } } } }, /sso\/audience/],
      [{ oidc: { issuers: { k8s: SSO } } }, /k8s/],
      [{ oidc: { ...OIDC, acls: { "system:serviceaccount:a:b": [] } } }, /belongs to no issuer/],
      [{ oidc: { ...OIDC, acls: { "sso:a';id": [] } } }, /does not match pattern/],
      [{ oidc: { signOn: { issuer: "sso", cliClientId: "a" } } }, /a key of oidc.issuers/],
      [{ oidc: { ...OIDC, signOn: { issuer: "sso", clientId: "a" } } }, /clientId and consoleUrl/],
      [{ clientCertificates: { required: true } }, /caConfigMap is empty/],
      [{ clientCertificates: { caConfigMap: "ca" } }, /needs TLS/],
      [{ tls: OTHER.tls, clientCertificates: { caConfigMap: "ca", required: true } }, /lock out/],
      [{ clientCertificates: { acls: { "CN=a';id": [] } } }, /does not match pattern/],
      [{ monitoring: { podMonitor: true } }, /monitoring.existingSecret is empty/],
    ];
    for (const [values, error] of cases) {
      await assert.rejects(render(folder, { values: { ...MINIMAL, ...values } }), error);
    }
  }));

Deno.test("The chart renders the same objects each time, and a restore or scaling restarts no pod", () =>
  inFolder(async (folder) => {
    const values = PRODUCTION_VALUES;
    const first = await render(folder, { values });
    assert.deepEqual(await render(folder, { values }), first);
    const changed = await render(folder, {
      values: { ...values, replicas: 4, restore: OTHER.restore },
    });
    assert.deepEqual(
      objectOf(changed, "StatefulSet").spec.template,
      objectOf(first, "StatefulSet").spec.template,
    );
  }));

Deno.test("The chart applies labels, annotations, probes and listen hosts", () =>
  inFolder(async (folder) => {
    const objects = await render(folder, { values: OTHER });
    const node = objectOf(objects, "StatefulSet").spec.template;
    const job = objectOf(objects, "Job").spec.template;
    for (const { metadata } of [...objects, node]) {
      assert.deepEqual([metadata.labels.unit, metadata.annotations.unit], ["c", "c"]);
    }
    assert.deepEqual(job.metadata, {
      labels: { team: "a", unit: "c" },
      annotations: { team: "job", unit: "c" },
    });
    assert.equal(objectOf(objects, "ServiceAccount"), undefined);
    const [{ env, startupProbe }] = node.spec.containers;
    assert.deepEqual([startupProbe.failureThreshold, startupProbe.periodSeconds], [500, 5]);
    assert.deepEqual(env.filter(({ name }: Manifest) => /(CLIENT|RAFT)_HOST/.test(name)), [
      { name: "WALRUS_CLIENT_HOST", value: "::" },
      { name: "WALRUS_RAFT_HOST", value: "0.0.0.0" },
    ]);
  }));

Deno.test("The chart configures each issuer separately, and grants ACLs to its principals", () =>
  inFolder(async (folder) => {
    assert.doesNotMatch(JSON.stringify(await render(folder, { values: MINIMAL })), /oidc/i);
    const objects = await render(folder, { values: { ...MINIMAL, oidc: OIDC } });
    const { containers: [{ env }], volumes } = objectOf(objects, "StatefulSet").spec.template.spec;
    const lines: string[] = env.map(({ name, value }: Manifest) => `${name} ${value}`);
    assert.deepEqual(lines.filter((line) => line.includes("OIDC")), [
      "WALRUS_OIDC_ISSUER k8s=https://kubernetes.default.svc.cluster.local,sso=https://sso.test/a",
      "WALRUS_OIDC_AUDIENCE k8s=walrus.logs.svc,sso=walrus",
      "WALRUS_OIDC_GROUPS_CLAIM sso=realm_access.roles",
      "WALRUS_OIDC_KEYS k8s=https://kubernetes.default.svc/openid/v1/jwks",
      "WALRUS_OIDC_CA k8s=/etc/walrus/oidc/k8s/ca.crt,sso=/etc/walrus/oidc/sso/ca.crt",
      "WALRUS_OIDC_PROVIDER_TOKEN_FILE k8s=/etc/walrus/oidc/k8s/token",
    ]);
    assert.deepEqual(JSON.stringify(volumes).match(/(?<="path":")[^"]+/g), [
      "k8s/token",
      "k8s/ca.crt",
      "sso/ca.crt",
    ]);
    assert.match(
      objectOf(objects, "Job").spec.template.spec.containers[0].args[0],
      /^walrus cli grant 'group:sso:Shop admins' 'read' 'topic' 'a\*'$/m,
    );
  }));

Deno.test("The chart configures single sign-on for one issuer", () =>
  inFolder(async (folder) => {
    const objects = await render(folder, { values: { ...MINIMAL, oidc: OTHER.oidc } });
    const { containers: [{ env }], volumes } = objectOf(objects, "StatefulSet").spec.template.spec;
    assert.deepEqual(env.map(({ name, value }: Manifest) => `${name} ${value}`).slice(-6), [
      "WALRUS_OIDC_CLIENT_ID sso=1",
      "WALRUS_OIDC_CLIENT_SECRET_FILE sso=/etc/walrus/oidc/client.secret",
      "WALRUS_OIDC_CLI_CLIENT_ID sso=cli",
      "WALRUS_OIDC_CONSOLE_URL sso=https://a.test",
      "WALRUS_OIDC_SCOPES sso=a,sso=b",
      "WALRUS_OIDC_SESSION_LIFETIME 5m",
    ]);
    assert.deepEqual(volumes.at(-1).projected.sources[0].secret, {
      name: "2",
      items: [{ key: "client-secret", path: "client.secret" }],
    });
  }));

Deno.test("The chart's certificate covers the full cluster name and the extra names", () =>
  inFolder(async (folder) => {
    const values = { ...MINIMAL, tls: { issuerRef: { name: "ca" }, extraDnsNames: ["*.a.test"] } };
    const { dnsNames } = objectOf(await render(folder, { values }), "Certificate").spec;
    for (const name of ["walrus.logs.svc.cluster.local", "*.a.test"]) {
      assert.ok(dnsNames.includes(name), name);
    }
  }));

Deno.test("The chart contains the alerts and the dashboard", () =>
  inFolder(async (folder) => {
    const objects = await render(folder, { values: PRODUCTION_VALUES });
    const rules = JSON.stringify(objectOf(objects, "PrometheusRule").spec);
    await Deno.writeTextFile(`${folder}/rules.yaml`, rules);
    const count = await shell(ROOT, "grep -c -- '- alert:' packaging/files/alerts.yaml");
    assert.match(
      await shell(folder, "promtool check rules rules.yaml"),
      new RegExp(` ${count} rules`),
    );
    const job =
      objectOf(objects, "PodMonitor").spec.podMetricsEndpoints[0].relabelings[0].replacement;
    assert.match(job, new RegExp(`^${/job=~?\\"(.*?)\\"/.exec(rules)![1]}$`));
    assert.equal(
      objects.find(({ metadata }) => metadata.labels.grafana_dashboard)!.data["walrus.json"],
      await Deno.readTextFile(`${ROOT}packaging/files/grafana.json`),
    );
  }));

Deno.test("An API server accepts the chart under the restricted pod security level", (t) =>
  inFolder(async (folder) => {
    await using processes = new AsyncDisposableStack();
    const kubectl = await startApiServer(folder, processes);
    const create = async (object: object, flags = "") => {
      await Deno.writeTextFile(`${folder}/object.json`, JSON.stringify(object));
      await kubectl(`create --filename=object.json ${flags}`);
    };
    for (const [kind, group] of Object.entries(CUSTOM_KINDS)) {
      await create(definitionOf(kind, group));
    }
    await kubectl("wait --for=condition=Established crd --all");
    await kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted");
    await kubectl("create serviceaccount default");

    const install = async (
      name: string,
      { chart = CHART, values }: { chart?: string; values: object },
    ) => {
      await helm(folder, { args: ["lint", "--strict", chart], values });
      for (const command of ["install", "upgrade"]) {
        await helm(folder, { args: [command, name, chart, "--kubeconfig=config"], values });
      }
      // Pod security is enforced only on pods, and no controller runs here to create them.
      const { items } = JSON.parse(
        await kubectl(`get statefulsets,jobs -o json -l app.kubernetes.io/instance=${name}`),
      );
      assert.ok(items.length > 0);
      for (const { spec: { template: { spec } } } of items) {
        spec.volumes.push({ name: "data", persistentVolumeClaim: { claimName: "data" } });
        await create(
          { apiVersion: "v1", kind: "Pod", metadata: { name }, spec },
          "--dry-run=server",
        );
      }
    };
    await t.step("minimal", () => install("minimal", { values: MINIMAL }));
    await t.step("the page's example", () => install("walrus", { values: PRODUCTION_VALUES }));
    await t.step(
      "other values, and the longest name",
      () => install("x".repeat(53), { values: OTHER }),
    );
    await t.step(
      "subchart",
      async () =>
        await install("shop", { chart: await makeParentChart(folder), values: PARENT_VALUES }),
    );
    await t.step("node ports", async () => {
      await install("ports", {
        values: { ...MINIMAL, external: { type: "NodePort", host: "a.test", plaintext: true } },
      });
      assert.match(await kubectl("get service ports-walrus-external-2"), /9094:30092/);
      assert.match(
        await kubectl("get statefulset ports-walrus -o json"),
        /9094=a.test:3009\$\(WALRUS_NODE_ID\)/,
      );
    });
    await t.step("but not a decrease that loses the quorum", async () => {
      const args = ["upgrade", "minimal", CHART, "--kubeconfig=config"];
      const scale = (replicas: number) => helm(folder, { args, values: { ...MINIMAL, replicas } });
      const claim = (id: number) =>
        create({
          apiVersion: "v1",
          kind: "PersistentVolumeClaim",
          metadata: { name: `data-minimal-walrus-${id}` },
          spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
        });
      await scale(5);
      for (const id of [4, 5]) {
        await claim(id);
        await assert.rejects(scale(3), new RegExp(`nodes remove ${id}`));
        await kubectl(`delete pvc data-minimal-walrus-${id} --wait=false`);
      }
      await scale(3);
      await assert.rejects(scale(1), /no quorum/);
      await scale(0);
      await claim(2);
      await assert.rejects(scale(1), /no quorum/);
      await scale(3);
      await claim(3);
      await kubectl("delete pvc data-minimal-walrus-2 data-minimal-walrus-3 --wait=false");
      await scale(1);
    });
    await t.step("but not without a seccomp profile", async () => {
      const values = { ...MINIMAL, podSecurityContext: { seccompProfile: { type: "Unconfined" } } };
      await assert.rejects(install("unconfined", { values }), /violates PodSecurity/);
    });
  }));

Deno.test("The page's command applies a corrected value to pods that were never ready", () =>
  inFolder(async (folder) => {
    await using processes = new AsyncDisposableStack();
    const kubectl = await startApiServer(folder, processes);
    const args = [
      "--kubeconfig=config",
      "--controllers=statefulset",
      "--leader-elect=false",
      "--secure-port=0",
    ];
    processes.use(
      new Deno.Command(await tool("kube-controller-manager"), { args, cwd: folder, stderr: "null" })
        .spawn(),
    );
    const apply = (url: string) =>
      helm(folder, {
        args: ["upgrade", "--install", "walrus", CHART, "--kubeconfig=config"],
        values: { ...MINIMAL, bucket: { url } },
      });
    const podsHave = (urls: string) =>
      until(
        `the pods have ${urls}`,
        async () =>
          await kubectl(`get pods -o jsonpath='{..env[?(@.name=="WALRUS_BUCKET")].value}'`) ===
          urls,
      );
    await apply("s3://old");
    await podsHave("s3://old s3://old s3://old");
    await apply("s3://new");
    // The rolling update waits for pod 3, which waits for pod 1.
    await podsHave("s3://old s3://old s3://new");
    const { text } = PAGE.find(({ detail }) => detail.includes("chart_test"))!;
    await kubectl(text.trim().replace(/^kubectl /, ""));
    await podsHave("s3://new s3://new s3://new");
  }));

Deno.test("Nodes with the chart's variables join, pass their probes, and accept a service account", () =>
  inFolder(async (folder) => {
    await using processes = new AsyncDisposableStack();
    const kubectl = await startApiServer(folder, processes);
    for (const name of ["walrus", "billing"]) await kubectl(`create serviceaccount ${name}`);
    // This replaces the kubelet's volumes and the cluster's DNS.
    await shell(
      folder,
      "mkdir -p auth oidc/k8s; echo sesame >auth/password; cp apiserver.crt oidc/k8s/ca.crt",
    );
    await kubectl("create token walrus >oidc/k8s/token");
    const server = await kubectl("config view -o jsonpath={..server}");
    const values = { ...MINIMAL, oidc: { kubernetes: { enabled: true } } };
    const [{ env, livenessProbe, readinessProbe }] =
      objectOf(await render(folder, { values }), "StatefulSet").spec.template.spec.containers;
    const environment: Record<string, string> = {};
    for (const { name, value } of env.filter(({ name }: Manifest) => /OIDC|PASSWORD/.test(name))) {
      environment[name] = value.replace("/etc/walrus", folder).replace(
        "https://kubernetes.default.svc/",
        `${server}/`,
      );
    }
    const ports = findFreePorts(4);
    for (const i of [0, 1]) {
      const node = new LocalNode({
        nodeId: i + 1,
        dataDir: `${folder}/${i}`,
        raftPort: ports[i]!,
        clientPort: ports[i + 2]!,
        ...i > 0 && { joinPort: ports[0]! },
        environment,
        access: { password: "sesame" },
      });
      node.start();
      processes.defer(async () => {
        await node.stop({ timeoutMs: STOP_TIMEOUT_MS });
      });
      await node.ready({ timeoutMs: READY_TIMEOUT_MS });
      for (const { httpGet: { path } } of [livenessProbe, readinessProbe]) {
        await until(`${path} succeeds`, async () => {
          const response = await fetch(`http://${node.clientAddress}${path}`);
          await response.body?.cancel();
          return response.ok;
        });
      }
      const userOf = async (flags: string) => {
        const token = await kubectl(`create token billing ${flags}`);
        await using client = await WalrusClient.connect(node.clientAddress, {
          ...LONG_TIMEOUT,
          token,
        });
        return (await client.http<Session>("GET /v1/session")).user;
      };
      await until(
        "the account logs in",
        async () =>
          await userOf("--audience=walrus.logs.svc") ===
          "k8s:system:serviceaccount:default:billing",
      );
      await assert.rejects(userOf(""), /audience/);
    }
  }));

/** Returns a CustomResourceDefinition that accepts any content. */
function definitionOf(kind: string, group: string): object {
  const plural = `${kind.toLowerCase()}s`;
  const schema = {
    openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true },
  };
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { kind, plural },
      versions: [{ name: "v1", served: true, storage: true, schema }],
    },
  };
}
