import assert from "node:assert/strict";
import { ROOT } from "../../packaging/tools.ts";
import { until } from "../cluster/load.ts";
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
/** The values that the page's example doesn't use. */
const OTHER = {
  ...MINIMAL,
  replicas: 5,
  zones: 0,
  tls: { existingSecret: "tls" },
  users: { "Carol@example.com": { existingSecret: "123" } },
  bucket: { url: "s3://backups/prod", existingSecret: "aws" },
  restore: { cluster: "12", at: "2026-12-20T10:00Z", ignoreNewer: "ab", acceptLoss: true },
  external: { host: "{id}.example.com", port: 443, loadBalancerSourceRanges: ["192.0.2.0/24"] },
  monitoring: { podMonitor: true, alerts: true, existingSecret: "metrics", labels: { team: "a" } },
  persistence: { size: "1Ti", storageClass: "fast" },
  podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
  imagePullSecrets: [{ name: "registry" }],
  extraEnv: [{ name: "AWS_CA_BUNDLE", value: "/ca/ca.crt" }, {
    name: "WALRUS_RAFT_HOST",
    value: "0.0.0.0",
  }],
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
      [
        { auth: { enabled: false }, external: { host: "{id}.example.com" } },
        /auth.enabled is false/,
      ],
      [{ monitoring: { podMonitor: true } }, /monitoring.existingSecret is empty/],
    ];
    for (const [values, error] of cases) {
      await assert.rejects(render(folder, { values: { ...MINIMAL, ...values } }), error);
    }
  }));

Deno.test("The chart renders the same objects each time, and a restore or scaling restarts no pod", () =>
  inFolder(async (folder) => {
    const values = PRODUCTION_VALUES, first = await render(folder, { values });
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
    const node = objectOf(objects, "StatefulSet").spec.template,
      job = objectOf(objects, "Job").spec.template;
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
        values: { ...MINIMAL, external: { type: "NodePort", host: "a.test" } },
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
      await scale(5);
      await scale(3);
      await assert.rejects(scale(1), /no quorum/);
      await scale(0);
      await create({
        apiVersion: "v1",
        kind: "PersistentVolumeClaim",
        metadata: { name: "data-minimal-walrus-2" },
        spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
      });
      await assert.rejects(scale(1), /no quorum/);
      await scale(3);
      await kubectl("delete pvc data-minimal-walrus-2 --wait=false");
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
