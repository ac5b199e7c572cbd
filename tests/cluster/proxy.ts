/**
 * Runs nginx or HAProxy in front of a node.
 *
 * @module
 */

import { makeCertificates } from "./certificates.ts";
import { until } from "./load.ts";

const CONSOLE_PAGE = new URL("../../docs/operating/networking.md", import.meta.url);

/** The proxies that tests use. */
export type ProxyProgram = "nginx" | "haproxy";

/** Options of {@link withProxyProcess}. */
export interface ProxyOptions {
  program: ProxyProgram;
  /** The content of HAProxy's configuration file, or of one nginx site. */
  settings: string;
  /** The port on which the proxy listens once it is ready. */
  port: number;
  /** An empty directory for the proxy's files. */
  folder: string;
}

/** Runs a proxy for the duration of `use`. */
export async function withProxyProcess(
  { folder, port, program, settings }: ProxyOptions,
  use: () => Promise<void>,
): Promise<void> {
  const file = `${folder}/settings`;
  await Deno.writeTextFile(file, program === "nginx" ? nginxFile(settings, folder) : settings);
  const args = program === "nginx" ? ["-p", folder, "-c", file] : ["-db", "-f", file];
  const process = new Deno.Command(program, { args, stdout: "null", stderr: "inherit" }).spawn();
  try {
    await until("the proxy listens", async () => {
      const connection = await Deno.connect({ port }).catch(() => null);
      connection?.close();
      return connection !== null;
    });
    await use();
  } finally {
    process.kill("SIGKILL");
    await process.status;
  }
}

/**
 * Returns the configuration that the documentation shows, with only its addresses and its
 * certificate replaced. It serves the node below `/walrus/`, by HTTPS.
 */
export async function documentedSettings(
  program: ProxyProgram,
  { change = (text) => text, folder, node, port }: Pick<ProxyOptions, "folder" | "port"> & {
    node: string;
    change?: (documented: string) => string;
  },
): Promise<string> {
  const { certificate, key } = await makeCertificates(folder);
  const both = await Promise.all([certificate, key].map((file) => Deno.readTextFile(file)));
  await Deno.writeTextFile(`${folder}/console.pem`, both.join(""));
  const text = await Deno.readTextFile(CONSOLE_PAGE);
  const documented = new RegExp(`^\`\`\`${program} .*\n([^]*?)^\`\`\`$`, "m").exec(text)![1]!;
  return change(documented)
    .replaceAll("/etc/ssl/console.pem", `${folder}/console.pem`)
    .replaceAll("db1:8080", node)
    .replaceAll(/\b443\b/g, `${port}`);
}

/** Wraps a site in a complete nginx configuration, which writes only to `folder`. */
function nginxFile(site: string, folder: string): string {
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) =>
    `${name}_temp_path ${folder}/${name};`
  );
  return `daemon off; master_process off; pid ${folder}/pid; error_log stderr; events {}
    http { access_log off; ${paths.join(" ")} ${site} }`;
}
