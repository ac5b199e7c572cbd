/**
 * Runs real S3-compatible servers for tests. `tests/conformance/kafka/install.sh s3 versitygw`
 * installs them.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const CACHE = Deno.env.get("CACHE") ?? `${Deno.env.get("HOME")}/.cache/walrus-checks`;
const START_MS_MAX = 60_000;

/**
 * gofakes3 runs in memory, and validates little. versitygw uses files, and verifies signatures and
 * checksums.
 */
export type S3ServerName = "gofakes3" | "versitygw";

/** A server with the empty bucket `backups`. */
export interface S3Server extends AsyncDisposable {
  /** `http://127.0.0.1:PORT` */
  endpoint: string;
  /** Environment variables that point a process at this server. */
  environment: Record<string, string>;
}

/** Returns the path of a server's executable. */
export function s3ServerPath(name: S3ServerName): string {
  return `${CACHE}/s3/${name}`;
}

/** Returns the reason to skip a test that needs this server, or `null` if it is installed. */
export function whyNoS3Server(name: S3ServerName = "gofakes3"): string | null {
  if (existsSync(s3ServerPath(name))) return null;
  if (name === "versitygw") return "versitygw is not installed";
  const hasGo = Deno.env.get("PATH")!.split(":").some((folder) => existsSync(`${folder}/go`));
  return hasGo ? "tests/conformance/kafka/install.sh was not run" : "go is not installed";
}

/**
 * Returns the environment variables for a server at `endpoint`. They override all of the user's AWS
 * settings.
 */
export function s3Environment(endpoint: string): Record<string, string> {
  return {
    AWS_ENDPOINT_URL_S3: endpoint,
    AWS_ACCESS_KEY_ID: "walrus",
    AWS_SECRET_ACCESS_KEY: "walrus-secret",
    AWS_SESSION_TOKEN: "",
    AWS_REGION: "us-east-1",
  };
}

/** Starts a server, and waits until it responds. */
export async function startS3Server(name: S3ServerName = "gofakes3"): Promise<S3Server> {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = `127.0.0.1:${listener.addr.port}`;
  listener.close();
  const endpoint = `http://${address}`;
  const environment = s3Environment(endpoint);
  const folder = await Deno.makeTempDir({ prefix: "walrus-s3-" });
  await Deno.mkdir(`${folder}/backups`);
  const child = new Deno.Command(s3ServerPath(name), {
    args: name === "gofakes3"
      ? ["-backend", "memory", "-initialbucket", "backups", "-quiet", "-host", address]
      : ["--quiet", "--port", address, "posix", folder],
    env: {
      ROOT_ACCESS_KEY: environment.AWS_ACCESS_KEY_ID!,
      ROOT_SECRET_KEY: environment.AWS_SECRET_ACCESS_KEY!,
    },
    stdout: "null",
    stderr: "null",
  }).spawn();
  let hasEnded = false;
  const ended = child.status.then(() => hasEnded = true);
  const stop = async () => {
    if (!hasEnded) child.kill("SIGKILL");
    await ended;
    await Deno.remove(folder, { recursive: true });
  };
  for (const endMs = Date.now() + START_MS_MAX; !hasEnded && Date.now() < endMs; await sleep(20)) {
    const answer = await fetch(endpoint).then((response) => response.bytes(), () => null);
    if (answer !== null) return { endpoint, environment, [Symbol.asyncDispose]: stop };
  }
  await stop();
  throw new Error(`${name} doesn't answer at ${endpoint}`);
}
