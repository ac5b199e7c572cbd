import assert from "node:assert/strict";
import { get } from "node:http";
import { connect } from "node:net";
import { readOwnerToken } from "../../cli/common/mod.ts";
import { findFreePorts } from "../../tools/local/mod.ts";
import { inFolder, skippable, whyNotInstalled } from "../helpers/world/mod.ts";
import { mustRun, until, withCluster } from "./mod.ts";
import { documentedSettings, type ProxyProgram, withProxyProcess } from "./proxy.ts";

/** Proxy configurations that pass the client's address to the node. */
const WAYS: readonly {
  program: ProxyProgram;
  title: string;
  isHttp: boolean;
  settings: (port: number, node: string) => string;
}[] = [
  ...(["send-proxy", "send-proxy-v2"] as const).map((option) => ({
    program: "haproxy" as const,
    title: `HAProxy's ${option}`,
    isHttp: false,
    settings: (port: number, node: string) => haproxyFile("tcp", port, `${node} ${option}`),
  })),
  {
    program: "haproxy",
    title: "HAProxy's forwardfor",
    isHttp: true,
    settings: (port, node) => haproxyFile("http", port, `${node}\n  option forwardfor`),
  },
  {
    program: "nginx",
    title: "nginx and X-Forwarded-For",
    isHttp: true,
    settings: (port, node) => `server { listen ${port}; location / { proxy_pass http://${node};
        proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; } }`,
  },
];

function haproxyFile(mode: string, port: number, server: string): string {
  return `defaults\n  mode ${mode}\n  timeout connect 60s\n  timeout client 60s\n  timeout server 60s
listen walrus\n  bind 127.0.0.1:${port}\n  server one ${server}\n`;
}

/** Authenticates with the node's owner token, from the local address `from`. */
function logIn({ from, isHttp, port, token }: {
  from: string;
  isHttp: boolean;
  port: number;
  token: string;
}): Promise<string> {
  const to = { host: "127.0.0.1", port, localAddress: from };
  return new Promise((resolve, reject) => {
    if (isHttp) {
      const options = { ...to, path: "/v1/topics", auth: `:${token}`, agent: false };
      get(options, (answer) => resolve(`${answer.resume().statusCode}`)).on("error", reject);
      return;
    }
    const request = new TextEncoder().encode(`AUTH ${token}`);
    const socket = connect(
      to,
      () => socket.write(Uint8Array.of(request.length, 0, 0, 0, ...request)),
    );
    socket.on("error", reject).once("data", (answer) => {
      resolve(new TextDecoder().decode(answer.subarray(4)));
      socket.destroy();
    });
  });
}

Deno.test({
  ...skippable(
    "A node uses the client addresses that a trusted proxy passes",
    whyNotInstalled("nginx", "haproxy"),
  ),
  fn: () =>
    inFolder(async (folder) => {
      const audit = `${folder}/audit`;
      const environment = { WALRUS_AUDIT_LOG: audit, WALRUS_TRUSTED_PROXY: "127.0.0.1" };
      await withCluster(environment, async ({ nodes: [node] }) => {
        const token = readOwnerToken(node!.options.dataDir);
        for (const [i, { isHttp, program, settings, title }] of WAYS.entries()) {
          const [port] = findFreePorts(1) as [number];
          const proxy = { program, port, folder, settings: settings(port, node!.clientAddress) };
          const from = `127.0.0.${101 + i}`;
          await withProxyProcess(proxy, async () => {
            assert.equal(await logIn({ from, isHttp, port, token }), isHttp ? "200" : "OK", title);
          });
          const seen = () => Deno.readTextFile(audit).then((text) => text.includes(`"${from}:`));
          await until(`the node sees who comes through ${title}`, seen);
        }
      }, { nodes: 1 });
    }),
});

for (const program of ["nginx", "haproxy"] as const) {
  Deno.test({
    ...skippable(
      `The documented configuration of ${program} forwards the client's address`,
      whyNotInstalled(program, "openssl", "curl"),
    ),
    fn: () =>
      inFolder(async (folder) => {
        const audit = `${folder}/audit`;
        const environment = { WALRUS_AUDIT_LOG: audit, WALRUS_TRUSTED_PROXY: "127.0.0.1" };
        await withCluster(environment, async ({ nodes: [node] }) => {
          const [port] = findFreePorts(1) as [number];
          const settings = await documentedSettings(program, {
            folder,
            node: node!.clientAddress,
            port,
          });
          const user = `:${readOwnerToken(node!.options.dataDir)}`;
          await withProxyProcess({ folder, port, program, settings }, async () => {
            await mustRun(
              "curl",
              ...["-fsk", "--noproxy", "*", "--interface", "127.0.0.99", "-u", user],
              ...["-H", "X-Forwarded-For: 10.9.9.9", `https://127.0.0.1:${port}/walrus/v1/topics`],
            );
          });
          const seen = () => Deno.readTextFile(audit).then((text) => text.includes('"127.0.0.99:'));
          await until("the node sees the client's address, and not the forged one", seen);
        }, { nodes: 1 });
      }),
  });
}
