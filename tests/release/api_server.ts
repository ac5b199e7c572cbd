/**
 * Runs a Kubernetes API server.
 *
 * @module
 */

import { until } from "../cluster/load.ts";
import { shell } from "./artifacts.ts";
import { tool } from "./helm.ts";

/**
 * Starts etcd and kube-apiserver, writes the kubeconfig `config`, and returns a function that runs
 * kubectl.
 */
export async function startApiServer(
  folder: string,
  processes: AsyncDisposableStack,
): Promise<(args: string) => Promise<string>> {
  const listeners = [0, 1, 2].map(() => Deno.listen({ hostname: "127.0.0.1", port: 0 }));
  const [apiPort, etcdPort, peerPort] = listeners.map(({ addr }) => addr.port);
  for (const listener of listeners) listener.close();
  const spawn = async (name: "etcd" | "kube-apiserver", args: string[]) => {
    processes.use(
      new Deno.Command(await tool(name), { args, cwd: folder, stdout: "null", stderr: "null" })
        .spawn(),
    );
  };
  const token = crypto.randomUUID();
  const etcd = `http://127.0.0.1:${etcdPort}`;
  await shell(folder, `openssl genrsa -out key; echo ${token},admin,1,system:masters >tokens`);
  await spawn("etcd", [
    `--listen-client-urls=${etcd}`,
    `--advertise-client-urls=${etcd}`,
    `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
  ]);
  await spawn("kube-apiserver", [
    `--etcd-servers=${etcd}`,
    `--secure-port=${apiPort}`,
    "--bind-address=127.0.0.1",
    "--advertise-address=192.0.2.1",
    "--cert-dir=.",
    "--token-auth-file=tokens",
    "--authorization-mode=RBAC",
    "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
    "--service-account-key-file=key",
    "--service-account-signing-key-file=key",
  ]);
  const path = await tool("kubectl");
  const kubectl = (args: string) =>
    shell(folder, `"${path}" --kubeconfig=config --cache-dir=cache ${args}`);
  await kubectl(
    `config set-cluster test --server=https://127.0.0.1:${apiPort} --insecure-skip-tls-verify`,
  );
  await kubectl(`config set-credentials admin --token=${token}`);
  await kubectl("config set-context test --cluster=test --user=admin");
  await kubectl("config use-context test");
  await until("the API server is ready", async () => await kubectl("get --raw /readyz") === "ok");
  return kubectl;
}
