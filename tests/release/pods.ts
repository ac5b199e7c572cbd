/**
 * Plays the kubelet: runs the chart's rendered pods from the release's image, each with its own
 * network address.
 *
 * @module
 */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { until } from "../cluster/load.ts";
import { shell, unpackImage } from "./artifacts.ts";
import { Container, restrict } from "./container.ts";
import { type Manifest, objectOf } from "./helm.ts";
import { IDS } from "./hosts.ts";

/** A /24 network in the range that RFC 2544 reserves for tests. */
const NETWORK = `198.18.${Deno.pid % 256}`;
/** The address at which pods reach the test. */
export const GATEWAY: string = `${NETWORK}.254`;
/** The id of the Job's pod. The other ids are node ids. */
export const JOB = 4;

/**
 * Owns the containers and their network. A Secret is the directory `secrets/<name>`, with a file
 * for each key.
 */
export class Pods implements AsyncDisposable {
  /** The rendered chart. A change applies to the containers that start afterwards. */
  objects: Manifest[] = [];
  readonly #folder: string;
  readonly #resources = new AsyncDisposableStack();
  readonly #containers = new Map<number, Container>();
  /** The processes that hold the network namespaces, by pod id. The first one has the bridge. */
  readonly #holders: number[] = [];

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Unpacks the image, and creates the network. */
  async prepare(): Promise<void> {
    await unpackImage("amd64", this.#folder);
    for (let id = 0; id <= JOB; id++) {
      const { pid } = this.#resources.use(
        new Deno.Command("unshare", { args: ["--net", "sleep", "3600"] }).spawn(),
      );
      await until(
        "the namespace exists",
        () => readFileSync(`/proc/${pid}/comm`, "utf8") === "sleep\n",
      );
      this.#holders.push(pid);
    }
    const bridge = `nsenter --net -t ${this.#holders[0]} ip`;
    const device = `walrus${Deno.pid}`;
    await shell(this.#folder, `${bridge} link add switch up type bridge`);
    for (const [id, pid] of [Deno.pid, ...this.#holders.slice(1)].entries()) {
      await shell(
        this.#folder,
        `${bridge} link add port${id} up master switch type veth peer name ${device} netns ${pid}
        nsenter --net -t ${pid} sh -ec 'ip link set lo up; ip link set ${device} up
          ip address add ${id === 0 ? GATEWAY : `${NETWORK}.${id}`}/24 dev ${device}'`,
      );
    }
  }

  /** Starts or restarts the containers of these pods. */
  async start(...ids: number[]): Promise<void> {
    await this.kill(...ids);
    for (const id of ids) {
      const { containers: [container], securityContext } = this.#specOf(id);
      await shell(this.#folder, `mkdir -p ${id}; cp bundle/config.json ${id}`);
      const mounts = await this.#mountsOf(id);
      const started = await Container.start(`${this.#folder}/${id}`, (config) => {
        restrict(config, ...mounts);
        const { linux, process, root } = config;
        root.path = `${this.#folder}/bundle/rootfs`;
        const holder = this.#holders[id];
        linux.namespaces.find(({ type }) => type === "network")!.path = `/proc/${holder}/ns/net`;
        process.user = { uid: securityContext.runAsUser, gid: securityContext.runAsGroup };
        process.args = [...container.command ?? [process.args[0]], ...container.args];
        process.env.push(...this.#environmentOf(id));
      });
      this.#containers.set(id, started);
    }
  }

  /** Kills the containers of these pods. */
  async kill(...ids: number[]): Promise<void> {
    for (const id of ids) await this.#containers.get(id)?.[Symbol.asyncDispose]();
  }

  /** Kills these pods, and deletes their volumes. */
  async wipe(...ids: number[]): Promise<void> {
    await this.kill(...ids);
    await shell(this.#folder, `rm -rf ${ids.join(" ")}`);
  }

  /** Returns a pod's latest container. */
  get(id: number): Container {
    return this.#containers.get(id)!;
  }

  /** Starts a pod, and waits until it exits. */
  async run(id: number): Promise<{ code: number; log: string }> {
    await this.start(id);
    return await this.exited(id);
  }

  /** Waits until a pod exits. */
  async exited(id: number): Promise<{ code: number; log: string }> {
    let hasExited = false;
    const result = this.get(id).result().finally(() => hasExited = true);
    await until(`pod ${id} exits`, () => hasExited);
    return await result;
  }

  /**
   * Returns whether a probe succeeds. Like the kubelet, it uses the pod's address and accepts any
   * certificate.
   */
  probe(id: number, kind: "startup" | "liveness" | "readiness"): Promise<boolean> {
    const [container] = this.#specOf(id).containers;
    const { httpGet: { path, port, scheme }, timeoutSeconds } = container[`${kind}Probe`];
    const { containerPort } = container.ports.find(({ name }: Manifest) => name === port);
    const url = `${scheme}://${NETWORK}.${id}:${containerPort}${path}`;
    return shell(this.#folder, `curl -fk --noproxy '*' -m ${timeoutSeconds} ${url}`).then(
      () => true,
      () => false,
    );
  }

  /** Waits until these pods are ready. Throws if one exits. */
  async ready(...ids: number[]): Promise<void> {
    for (const id of ids) {
      let log: string | undefined;
      this.get(id).result().then((result) => log = result.log);
      await until(`pod ${id} is ready`, () => log !== undefined || this.probe(id, "readiness"));
      assert.ok(log === undefined, `pod ${id} exited: ${log}`);
    }
  }

  /** Runs a script on this host, where only `names` resolve, each to the pod at its position. */
  async fromOutside(names: readonly string[], script: string): Promise<string> {
    await Deno.writeTextFile(`${this.#folder}/hosts`, hostsFile(names));
    await Deno.writeTextFile(
      `${this.#folder}/outside.sh`,
      `mount --bind hosts /etc/hosts\n${script}`,
    );
    return await shell(this.#folder, "timeout 60 unshare --mount bash -e outside.sh");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill(...this.#containers.keys());
    await this.#resources.disposeAsync();
  }

  #specOf(id: number): Manifest {
    return objectOf(this.objects, id === JOB ? "Job" : "StatefulSet").spec.template.spec;
  }

  #environmentOf(id: number): string[] {
    const [{ env, envFrom = [] }] = this.#specOf(id).containers;
    const all: Record<string, string> = {};
    const fields: Record<string, string> = {
      "metadata.labels['apps.kubernetes.io/pod-index']": `${id}`,
      "metadata.labels['topology.kubernetes.io/zone']": this.#specOf(id).topologySpreadConstraints
        ? `zone-${id}`
        : "",
      "spec.nodeName": `worker-${id}`,
    };
    for (const { configMapRef, secretRef } of envFrom) {
      if (configMapRef) {
        Object.assign(
          all,
          this.objects.find(({ metadata }) => metadata.name === configMapRef.name)!.data,
        );
        continue;
      }
      const cwd = `${this.#folder}/secrets/${secretRef.name}`;
      for (const key of globSync("*", { cwd })) all[key] = readFileSync(`${cwd}/${key}`, "utf8");
    }
    for (const { name, value, valueFrom } of env) {
      all[name] = valueFrom
        ? fields[valueFrom.fieldRef.fieldPath]!
        : `${value}`.replace(/\$\((\w+)\)/g, (text, other) => all[other] ?? text);
    }
    return Object.entries(all).map((entry) => entry.join("="));
  }

  async #mountsOf(id: number): Promise<{ source: string; destination: string }[]> {
    const { containers: [{ volumeMounts }], securityContext, volumes } = this.#specOf(id);
    const { metadata: { name, namespace }, spec: { serviceName } } = objectOf(
      this.objects,
      "StatefulSet",
    );
    const hosts = `${this.#folder}/${id}/hosts`;
    const mounts = [{ source: hosts, destination: "/etc/hosts" }];
    await Deno.writeTextFile(
      hosts,
      hostsFile(IDS.map((id) => `${name}-${id}.${serviceName}.${namespace}.svc`)) +
        hostsFile([`${name}.${namespace}.svc`]),
    );
    for (const { mountPath: destination, name } of volumeMounts) {
      const volume = volumes.find((one: Manifest) => one.name === name);
      const relativePath = volume?.secret ? `secrets/${volume.secret.secretName}` : `${id}/${name}`;
      const source = `${this.#folder}/${relativePath}`;
      mounts.push({ source, destination });
      if (volume === undefined) {
        await shell(
          this.#folder,
          `install -d -m 2770 -g ${securityContext.fsGroup} ${source}{,/lost+found}`,
        );
      }
      if (volume?.emptyDir) await shell(this.#folder, `install -d -m 0777 ${source}`);
      for (const { secret } of volume?.projected?.sources ?? []) {
        for (const { key, path } of secret.items) {
          await shell(
            this.#folder,
            `install -D -m 0644 secrets/${secret.name}/${key} ${source}/${path}`,
          );
        }
      }
    }
    return mounts;
  }
}

function hostsFile(names: readonly string[]): string {
  return names.map((name, i) => `${NETWORK}.${i + 1} ${name}\n`).join("");
}
