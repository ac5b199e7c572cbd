import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { BOOTSTRAP_WAIT_MS } from "../../server/mod.ts";
import { until } from "../cluster/load.ts";
import { inFolder, s3Environment, startS3Server } from "../helpers/world/mod.ts";
import { shell } from "./artifacts.ts";
import {
  makeParentChart,
  objectOf,
  PAGE,
  PARENT_VALUES,
  PRODUCTION_VALUES,
  render,
} from "./helm.ts";
import { IDS } from "./hosts.ts";
import { GATEWAY, JOB, Pods } from "./pods.ts";

const BUCKET = "s3://backups/prod";
const VALUES = {
  ...PRODUCTION_VALUES,
  bucket: { url: BUCKET, existingSecret: "aws" },
  extraEnv: [{ name: "WALRUS_BACKUP_INTERVAL_MS", value: "1000" }],
};
const EXTERNAL_HOSTS = IDS.map((id) => `kafka-${id}.example.com`);
const FIRST_HOST = EXTERNAL_HOSTS[0];
const KCAT =
  `kcat -b ${FIRST_HOST}:9094 -m 30 -X security.protocol=SASL_SSL -X ssl.ca.location=secrets/walrus-tls/ca.crt ` +
  "-X ssl.endpoint.identification.algorithm=https -X sasl.mechanism=SCRAM-SHA-256 -X sasl.username=billing " +
  "-X sasl.password=$(cat secrets/billing/password)";

/** Decides what happens to a request to the bucket. */
type Fault = (path: string) => "reset" | "hang" | "missing" | null;

/** An installation of the chart, with its Secrets and its bucket. */
class Site {
  fault: Fault | null = null;
  readonly pods: Pods;
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
    this.pods = new Pods(folder);
  }

  async prepare(resources: AsyncDisposableStack): Promise<void> {
    await resources.use(this.pods).prepare();
    await this.apply({});
    const { dnsNames, secretName } = objectOf(this.pods.objects, "Certificate").spec;
    const newKey = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90";
    await shell(
      this.#folder,
      `mkdir secrets; cd secrets; mkdir aws ${secretName}
      for name in walrus billing prometheus; do mkdir $name; printf $(openssl rand -hex 32) >$name/password; done
      cd ${secretName}
      ${newKey} -subj /CN=ca -keyout ../ca.key -out ca.crt
      ${newKey} -subj /CN=walrus -keyout tls.key -out tls.crt -CA ca.crt -CAkey ../ca.key \\
        -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth \\
        -addext 'subjectAltName=DNS:${dnsNames.join(",DNS:")}'
      chmod -R a+rX ..`,
    );
    for (const [name, value] of Object.entries(s3Environment(await this.#startBucket(resources)))) {
      await Deno.writeTextFile(`${this.#folder}/secrets/aws/${name}`, value);
    }
  }

  /** Like `helm upgrade`, with these `restore` values. */
  async apply(restore: object): Promise<void> {
    this.pods.objects = await render(this.#folder, { values: { ...VALUES, restore } });
  }

  /** Returns the `node.json` of pod 1, if it has one. */
  identity(): { clusterId: string; restoring?: string } | null {
    try {
      return JSON.parse(readFileSync(`${this.#folder}/1/data/node.json`, "utf8"));
    } catch {
      return null;
    }
  }

  /** Asserts that pod 1 exits with this error. */
  async refuses(error: string): Promise<void> {
    const { code, log } = await this.pods.run(1);
    assert.match(log, new RegExp(error));
    assert.equal(code, 1, log);
  }

  /** Starts these pods, and waits until the cluster is healthy. */
  async start(...ids: number[]): Promise<void> {
    await this.pods.start(...ids);
    await this.pods.ready(...IDS);
    await this.pods.get(1).exec("walrus cli check --within 120s");
  }

  /** Empties all volumes, and starts all pods but the first. */
  async burn(): Promise<void> {
    await this.pods.wipe(...IDS);
    await this.pods.start(2, 3);
  }

  async runJob(): Promise<string> {
    const { code, log } = await this.pods.run(JOB);
    assert.equal(code, 0, log);
    return log;
  }

  /** Produces a message from outside, and waits until the backup has it. */
  async produce(message: string): Promise<void> {
    await this.pods.fromOutside(EXTERNAL_HOSTS, `echo ${message} | ${KCAT} -P -t orders -p 0`);
    const clusterId = this.identity()!.clusterId;
    await this.pods.get(1).waitFor(
      `walrus dump orders --bucket ${BUCKET} --cluster ${clusterId} | grep ${message}`,
    );
  }

  consume(): Promise<string> {
    return this.pods.fromOutside(EXTERNAL_HOSTS, `${KCAT} -C -e -t orders`);
  }

  /** Starts an S3 server behind a proxy that applies {@link fault}, and returns the proxy's URL. */
  async #startBucket(resources: AsyncDisposableStack): Promise<string> {
    const { endpoint } = resources.use(await startS3Server());
    const proxy = createServer((incoming, outgoing) => {
      const { headers, method, url = "" } = incoming;
      const fault = this.fault?.(url.split("?")[0]!);
      if (fault === "reset") return incoming.socket.destroy();
      if (fault === "hang") return;
      const path = fault === "missing" ? "/backups/missing" : url;
      const forwarded = request(
        endpoint + path,
        { headers, method, agent: false },
        (response) => response.pipe(outgoing.writeHead(response.statusCode!, response.headers)),
      );
      incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
    }).listen(0, GATEWAY);
    resources.defer(() => proxy.close().closeAllConnections());
    await once(proxy, "listening");
    return `http://${GATEWAY}:${(proxy.address() as AddressInfo).port}`;
  }
}

Deno.test("The chart's pods survive the loss of their volumes", (t) =>
  inFolder(async (folder) => {
    await using resources = new AsyncDisposableStack();
    const site = new Site(folder);
    const { pods } = site;
    await site.prepare(resources);
    // Each step needs the state of the previous one.
    const step = async (name: string, work: () => Promise<void>) =>
      assert.ok(await t.step(name, work));

    await step("an unreachable bucket creates no cluster", async () => {
      site.fault = () => "reset";
      await pods.start(2, 3);
      await site.refuses(`Can't check ${BUCKET}`);
      assert.ok(await pods.probe(2, "startup") && !await pods.probe(2, "readiness"));
      site.fault = null;
    });
    await step(
      "the first installation serves an external Kafka client and Prometheus",
      async () => {
        await Promise.all([site.runJob(), site.start(1)]);
        assert.match(await pods.get(2).exec("walrus cli nodes"), /zone-3.*worker-3/);
        await site.produce("one");
        assert.match(
          await pods.fromOutside(EXTERNAL_HOSTS, `${KCAT} -L -t other`),
          /broker 3 at kafka-3.example.com:9094.*authorization failed/s,
        );
        const [{ basicAuth, path, scheme, tlsConfig: { ca, serverName } }] =
          objectOf(pods.objects, "PodMonitor").spec.podMetricsEndpoints;
        const user = atob(objectOf(pods.objects, "Secret").data[basicAuth.username.key]);
        const scrape =
          `cd secrets; curl -f --noproxy '*' --cacert ${ca.secret.name}/${ca.secret.key} ` +
          `-u ${user}:$(cat ${basicAuth.password.name}/${basicAuth.password.key}) ${scheme}://${serverName}:8080${path}`;
        assert.match(await pods.fromOutside([serverName], scrape), /^walrus_node_info/m);
      },
    );
    await step("the Job sets only the passwords that have changed", async () => {
      await Deno.writeTextFile(`${folder}/secrets/billing/password`, crypto.randomUUID());
      assert.deepEqual((await site.runJob()).match(/(?<=^\+ walrus cli users password )\w+/gm), [
        "billing",
      ]);
      assert.equal(await site.consume(), "one");
    });

    const first = site.identity()!.clusterId;
    await step("pod 1 doesn't restore while a pod with data runs, or may start later", async () => {
      await site.apply({ cluster: first });
      await pods.wipe(1);
      await site.refuses("registered with a different data directory");
      // Even a majority of empty pods is not enough.
      await pods.kill(2, 3);
      await shell(folder, "mv 2 detached");
      await pods.start(1, 2);
      for (const id of [1, 2]) await until("the pod is live", () => pods.probe(id, "liveness"));
      await sleep(3 * BOOTSTRAP_WAIT_MS);
      assert.equal(site.identity()!.clusterId, null);
      await pods.wipe(2);
      await shell(folder, "mv detached 2");
      await pods.start(2, 3);
      assert.match((await pods.exited(1)).log, /waiting for all nodes.*different data directory/s);
    });
    await step("the page's procedure replaces the volume", async () => {
      await playLostVolume(site);
      assert.equal(site.identity()!.clusterId, first);
      await site.produce("two");
    });

    await step("after a fire, no empty cluster is created", async () => {
      await site.apply({});
      await site.burn();
      await site.refuses(`has a backup of cluster ${first}`);
      await site.apply({ cluster: "typo" });
      await site.refuses("no completed backup of cluster typo");
    });
    await step(
      "a restore is live but not ready, and resumes after SIGTERM and SIGKILL",
      async () => {
        await site.apply({ cluster: first });
        for (
          const interrupt of [
            async () => assert.equal(await pods.get(1).stop(), 0),
            () => pods.kill(1),
          ]
        ) {
          const earlier = site.identity()?.clusterId;
          let isHanging = false;
          site.fault = () => {
            // Each attempt saves a new cluster id before it downloads.
            isHanging = site.identity()?.clusterId !== earlier;
            return isHanging ? "hang" : null;
          };
          await pods.start(1);
          await until("the download hangs", () => isHanging);
          assert.ok(await pods.probe(1, "liveness") && !await pods.probe(1, "readiness"));
          await interrupt();
          assert.ok(site.identity()!.restoring);
        }
        site.fault = null;
        await site.start(1);
        assert.equal(await site.consume(), "one\ntwo");
      },
    );

    const second = site.identity()!.clusterId;
    await step("a restart ignores a leftover restore value", async () => {
      await site.produce("three");
      await site.start(...IDS);
      assert.equal(site.identity()!.clusterId, second);
      assert.equal(await site.consume(), "one\ntwo\nthree");
    });
    await step("after a second fire, the leftover value restores no stale data", async () => {
      await site.burn();
      await site.refuses(`Cluster ${second} has a newer backup`);
      await site.apply({ cluster: second });
      await site.start(1);
      assert.equal(await site.consume(), "one\ntwo\nthree");
      await site.produce("four");
    });
    await step("an older backup with missing objects is restored only on request", async () => {
      const restore = {
        cluster: first,
        at: new Date().toISOString(),
        ignoreNewer: site.identity()!.clusterId,
      };
      await site.burn();
      site.fault = (path) => new RegExp(`${first}/(tail|segments)/`).test(path) ? "missing" : null;
      await site.apply(restore);
      await site.refuses("missing or corrupt objects");
      await site.refuses("missing or corrupt objects");
      await site.apply({ ...restore, acceptLoss: true });
      await pods.start(1);
      await pods.ready(...IDS);
      await pods.get(1).stop();
      assert.match((await pods.exited(1)).log, /orders.*the backup is missing offsets/);
    });

    await step("the subchart runs one node, and keeps its messages", async () => {
      await pods.wipe(...IDS);
      pods.objects = await render(folder, {
        chart: await makeParentChart(folder),
        values: PARENT_VALUES,
      });
      await pods.start(1);
      await pods.ready(1);
      await pods.get(1).exec(
        "walrus cli register logs; walrus cli put logs kept; walrus cli check",
      );
      await pods.start(1);
      await pods.ready(1);
      assert.equal(await pods.get(1).exec("walrus cli get logs"), "kept");
    });
  }));

/** Plays the page's `kubectl` commands. Like the kubelet, it restarts pod 1 whenever it exits. */
async function playLostVolume({ pods }: Site): Promise<void> {
  const { text } = PAGE.find(({ detail }) => detail === "lost volume")!;
  let restarting: Promise<void> | undefined;
  for (const line of text.trim().split("\n")) {
    if (line.startsWith("kubectl delete pvc data-walrus-1 ")) await pods.wipe(1);
    else if (line === "kubectl delete pod walrus-1") {
      restarting = until(
        "pod 1 joins",
        () => pods.start(1).then(() => pods.ready(1)).then(() => true),
      );
    } else {
      const [, id, command] = /^kubectl exec walrus-(\d) -- (.*)$/.exec(line)!;
      await pods.get(Number(id)).exec(command!);
    }
  }
  await restarting;
}
