import assert from "node:assert/strict";
import { ROOT } from "../../packaging/tools.ts";
import { exportLastRelease } from "../compatibility/builds.ts";
import { inFolder } from "../helpers/world/mod.ts";
import { skippable } from "../helpers/world/skippable.ts";
import { type Manifest, PRODUCTION_VALUES } from "../release/helm.ts";
import { documented, Engine, whyNoSandbox } from "./engine.ts";

const DNS_PROGRAM = new URL("./cluster_dns.ts", import.meta.url);
/** Replaces `kind load docker-image IMAGE`. */
const KIND = 'kind() { docker save "$3" | ctr --namespace k8s.io images import -; }';
const CLI = "kubectl exec walrus-1 -- walrus cli";
const UPGRADE = `helm upgrade walrus "${ROOT}packaging/chart" -f values.yaml --set image.tag=dev`;
const KCAT = "kcat -b walrus.default.svc:8080 -X security.protocol=SASL_SSL " +
  "-X ssl.ca.location=ca.crt -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=billing " +
  "-X sasl.password=$(kubectl get secret billing -o jsonpath={.data.password} | base64 -d)";

const { auth, users } = PRODUCTION_VALUES as Manifest;
const VALUES = {
  auth,
  users,
  image: { tag: "last" },
  tls: { existingSecret: "tls" },
  // All pods share one small host.
  zones: 0,
  affinity: { nodeAffinity: {} },
  resources: { requests: { cpu: "100m", memory: "256Mi" } },
};

async function tryOneNode(engine: Engine): Promise<void> {
  const page = await Deno.readTextFile(`${ROOT}docs/operating/kubernetes.md`);
  await engine.run(`${KIND}; cd "${ROOT}"; ${documented("kind")}`);
  const message = await engine.run(`
    ${/kubectl port-forward [^`]+/.exec(page)![0]} &>/dev/null &
    trap "kill $! || true" EXIT
    eventually curl -f http://127.0.0.1:8080/ready
    ${CLI} topics create logs >&2; ${CLI} put logs hello >&2
    kcat -b 127.0.0.1:8080 -C -e -t logs`);
  assert.equal(message, "hello");
  await engine.run("helm uninstall walrus --wait; kubectl delete pvc data-walrus-1");
}

async function installLastRelease(engine: Engine): Promise<void> {
  await engine.run(`${KIND}
    docker build -t localhost/walrus:last "${exportLastRelease()}"
    kind load docker-image localhost/walrus:last
    tar -chzf walrus-chart-last.tgz -C "${exportLastRelease()}/packaging" chart
    issue() {
      openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=$1 \\
        -keyout $1.key -out $1.crt "\${@:2}"
    }
    issue ca
    issue tls -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE \\
      -addext 'subjectAltName=DNS:walrus.default.svc,DNS:*.walrus-nodes.default.svc'
    kubectl create secret generic tls --from-file={ca.crt,tls.crt,tls.key}
    echo '${JSON.stringify(VALUES)}' >values.yaml
    ${documented("install")}
    ${CLI} topics create orders --partitions 6`);
}

async function upgrade(engine: Engine): Promise<void> {
  await engine.run(`${UPGRADE}; kubectl rollout status statefulset walrus --timeout 8m`);
  assert.doesNotMatch(await engine.run(documented("finalize")), /Kafka clients/);
  await engine.run(`${CLI} --addr self.walrus-nodes.default.svc:8080 nodes`);
  const logs = await engine.run("for id in 1 2 3; do kubectl logs --prefix walrus-$id; done");
  assert.deepEqual(logs.match(/.*(WARN|ERROR).*/g) ?? [], []);
}

async function scale(engine: Engine): Promise<void> {
  await engine.run(`${UPGRADE} --set replicas=4; ${CLI} check --nodes 4 --within 180s`);
  await assert.rejects(engine.run(UPGRADE), /node 4 may still be a member/);
  await engine.run(`
    ${CLI} nodes remove 4
    is_removed() { ${CLI} nodes >nodes && ! grep ^4 nodes; }
    eventually is_removed
    kubectl delete pvc data-walrus-4 --wait=false
    ${UPGRADE}
    ${CLI} check --within 120s`);
}

Deno.test({
  ...skippable("The documents' commands work on Kubernetes", whyNoSandbox()),
  fn: (t) =>
    inFolder(async (folder) => {
      await using engine = new Engine(folder);
      await engine.startSandbox();
      await engine.run(`. "${import.meta.dirname}/kubernetes.sh" "${DNS_PROGRAM}"`);
      await t.step("one node serves a forwarded port", () => tryOneNode(engine));
      await installLastRelease(engine);
      await engine.underLoad(KCAT, async () => {
        await t.step("the upgrade from the last release logs no warning", () => upgrade(engine));
        await t.step("only a removed node can be dropped", () => scale(engine));
        await t.step("a lost volume is replaced", async () => {
          await engine.run(documented("lost volume"));
        });
      });
    }),
});
