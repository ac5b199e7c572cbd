/**
 * Finds credentials where AWS' own tools do. The first of these that is set up counts:
 *
 * 1. `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`
 * 2. a web identity, as in EKS: `AWS_WEB_IDENTITY_TOKEN_FILE` and `AWS_ROLE_ARN`
 * 3. a profile: keys, a role, or `credential_process`. Not SSO
 * 4. a container's agent, as in ECS and with EKS Pod Identity
 * 5. the role of an EC2 instance (IMDSv2)
 *
 * @module
 */

import { AwsClient } from "aws4fetch";
import type { Clock } from "../../clock.ts";
import { ObjectStoreError } from "../../object_store.ts";
import { awsHost, AwsSettings, type Environment, type Profile } from "./aws_settings.ts";
import { textIn } from "./xml.ts";

/** Credentials are read again so long before they end, and after so long if they have no end. Milliseconds. */
const REFRESH_MS = 300_000;
/** After a failure they aren't looked for more often, milliseconds. */
const RETRY_MS = 5000;
/** Refusals cause a reading at most so often, milliseconds. */
const REPLACE_MS = 60_000;
const SERVICE_TIMEOUT_MS = 10_000;
/** Outside EC2 nobody answers at that address. */
const INSTANCE_TIMEOUT_MS = 2000;
/** Profiles may name each other in a circle. */
const SOURCE_PROFILES_MAX = 5;
/** AWS' link-local addresses. A container's token is sent without TLS only there, and on the machine itself. */
const CONTAINER_AGENT = "http://169.254.170.2";
const INSTANCE_AGENT = "http://169.254.169.254";
const LOCAL_HOSTS = /^(localhost|127\.[\d.]+|\[::1\]|169\.254\.170\.23?|\[fd00:ec2::23\])$/;

/** What signs a request. */
export interface Credentials {
  accessKeyId: string;
  secretAccessKey: string;
  sessionToken?: string;
  /** Milliseconds since 1970; `NaN`: they don't end. */
  endMs: number;
}

/** Keeps credentials, and reads them again in time. */
export class CredentialCache {
  readonly #environment: Environment;
  readonly #clock: Pick<Clock, "wallMs">;
  /** The result of the latest reading. After a failure, the credentials before it for as long as they last. */
  #current: Credentials | null = null;
  #failure = "";
  #reading: Promise<void> | null = null;
  #refreshMs = 0;
  #replacedMs = -Infinity;

  constructor(environment: Environment, clock: Pick<Clock, "wallMs">) {
    this.#environment = environment;
    this.#clock = clock;
  }

  /** Waits for a reading only if it has none that are valid. @throws {ObjectStoreError} `denied` */
  async get(): Promise<Credentials> {
    if (this.#clock.wallMs() >= this.#refreshMs) this.#refresh();
    const isValid = () => this.#current !== null && !(this.#current.endMs <= this.#clock.wallMs());
    if (!isValid()) await this.#reading;
    if (isValid()) return this.#current!;
    throw new ObjectStoreError("denied", `no credentials: ${this.#failure || "they have ended"}`);
  }

  /** The server has refused these. Returns whether there are others by now. */
  async replace(refused: Credentials): Promise<boolean> {
    // Mostly a right is missing, and new ones don't help.
    if (this.#clock.wallMs() >= this.#replacedMs + REPLACE_MS) {
      this.#replacedMs = this.#clock.wallMs();
      this.#refresh();
    }
    await this.#reading;
    const { accessKeyId, secretAccessKey, sessionToken } = this.#current ?? refused;
    return accessKeyId !== refused.accessKeyId || secretAccessKey !== refused.secretAccessKey ||
      sessionToken !== refused.sessionToken;
  }

  #refresh(): void {
    this.#reading ??= this.#read().finally(() => this.#reading = null);
  }

  async #read(): Promise<void> {
    let refreshMs = 0;
    try {
      this.#current = await findCredentials(await AwsSettings.read(this.#environment));
      this.#failure = "";
      refreshMs = this.#current.endMs - REFRESH_MS || this.#clock.wallMs() + REFRESH_MS;
    } catch (error) {
      this.#failure = (error as Error).message;
    }
    this.#refreshMs = Math.max(refreshMs, this.#clock.wallMs() + RETRY_MS);
  }
}

async function findCredentials(settings: AwsSettings): Promise<Credentials> {
  return await fromProfile(settings, {
    aws_access_key_id: settings.variable("AWS_ACCESS_KEY_ID"),
    aws_secret_access_key: settings.variable("AWS_SECRET_ACCESS_KEY"),
    aws_session_token: settings.variable("AWS_SESSION_TOKEN"),
    web_identity_token_file: settings.variable("AWS_WEB_IDENTITY_TOKEN_FILE"),
    role_arn: settings.variable("AWS_ROLE_ARN"),
    role_session_name: settings.variable("AWS_ROLE_SESSION_NAME"),
  }) ?? await fromChosenProfile(settings) ?? await fromContainer(settings) ??
    await fromInstance(settings);
}

async function fromChosenProfile(settings: AwsSettings): Promise<Credentials | null> {
  const name = settings.variable("AWS_PROFILE");
  const profile = settings.profile();
  if (profile === undefined && name !== undefined) throw new Error(`there is no profile ${name}`);
  return await fromProfile(settings, profile ?? {});
}

async function fromProfile(
  settings: AwsSettings,
  profile: Profile,
  depth = 0,
): Promise<Credentials | null> {
  const { credential_process: command, source_profile: sourceName } = profile;
  if (profile.role_arn && sourceName && depth < SOURCE_PROFILES_MAX) {
    const source = settings.profile(sourceName) ?? {};
    const signer = keysOf(source) ?? await fromProfile(settings, source, depth + 1);
    if (signer === null) throw new Error(`the profile ${sourceName} has none`);
    return await assumeRole(settings, { profile, signer });
  }
  const keys = keysOf(profile);
  if (keys !== null) return keys;
  if (profile.role_arn && profile.web_identity_token_file) {
    return await assumeRole(settings, { profile });
  }
  if (command !== undefined) return await fromProcess(command);
  if (profile.sso_session ?? profile.sso_start_url ?? profile.credential_source) {
    throw new Error("a profile with SSO or credential_source needs a credential_process here");
  }
  return null;
}

function keysOf(profile: Profile): Credentials | null {
  const { aws_access_key_id: id, aws_secret_access_key: key, aws_session_token: token } = profile;
  if (id === undefined) return null;
  if (key === undefined) throw new Error(`the access key ${id} has no secret access key`);
  return credentialsOf({ AccessKeyId: id, SecretAccessKey: key, SessionToken: token });
}

/** From the fields that all of AWS' answers have. */
function credentialsOf(fields: Record<string, string | undefined>): Credentials {
  const [accessKeyId, secretAccessKey, sessionToken] = [
    fields.AccessKeyId,
    fields.SecretAccessKey,
    fields.SessionToken || fields.Token,
  ].map((text) => text?.trim());
  if (!accessKeyId || !secretAccessKey) throw new Error("the answer has no keys");
  // The runtime's error about a bad header would quote it.
  if (/[^ -~]/.test(`${accessKeyId}${sessionToken}`)) {
    throw new Error(
      "the access key or the session token has a line break or another odd character",
    );
  }
  const endMs = Date.parse(fields.Expiration ?? "");
  return { accessKeyId, secretAccessKey, endMs, ...(sessionToken && { sessionToken }) };
}

/** The parser's own error would quote the text, which has secrets. */
function parseCredentials(json: string): Credentials {
  try {
    return credentialsOf(JSON.parse(json));
  } catch {
    throw new Error("the answer is no JSON with AccessKeyId and SecretAccessKey");
  }
}

/** Without a `signer`, the profile's web identity is the proof. */
async function assumeRole(
  settings: AwsSettings,
  { profile, signer }: { profile: Profile; signer?: Credentials },
): Promise<Credentials> {
  const { region } = settings;
  const body = new URLSearchParams({
    Action: signer ? "AssumeRole" : "AssumeRoleWithWebIdentity",
    Version: "2011-06-15",
    RoleArn: profile.role_arn!,
    RoleSessionName: profile.role_session_name ?? "walrus",
    ...(profile.external_id && { ExternalId: profile.external_id }),
    ...(!signer && { WebIdentityToken: await readToken(profile.web_identity_token_file!) }),
  }).toString();
  const url = `${settings.endpoint("STS") ?? `https://${awsHost("sts", region)}`}/`;
  const headers = { "content-type": "application/x-www-form-urlencoded" };
  const init = { method: "POST", headers, body };
  const client = signer && new AwsClient({ ...signer, service: "sts", region });
  const request = await client?.sign(url, init) ?? new Request(url, init);
  using http = await settings.openHttp();
  const xml = await ask(request, { client: http });
  const names = ["AccessKeyId", "SecretAccessKey", "SessionToken", "Expiration"];
  return credentialsOf(Object.fromEntries(names.map((name) => [name, textIn(xml, name)])));
}

async function fromProcess(command: string): Promise<Credentials> {
  const signal = AbortSignal.timeout(SERVICE_TIMEOUT_MS);
  const options: Deno.CommandOptions = { args: ["-c", command], stdin: "null", signal };
  // The signal ends only the shell. A process that it has started may keep the output open.
  const late = new Promise<never>((_, reject) => {
    signal.onabort = () => reject(new Error("credential_process takes too long"));
  });
  const { code, stdout } = await Promise.race([
    new Deno.Command("/bin/sh", options).output(),
    late,
  ]);
  if (code !== 0) throw new Error(`credential_process has ended with code ${code}`);
  return parseCredentials(new TextDecoder().decode(stdout));
}

async function fromContainer(settings: AwsSettings): Promise<Credentials | null> {
  const path = settings.variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  const url = path
    ? CONTAINER_AGENT + path
    : settings.variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");
  if (url === undefined) return null;
  const { hostname, protocol } = new URL(url);
  if (protocol !== "https:" && !LOCAL_HOSTS.test(hostname)) {
    throw new Error(`AWS_CONTAINER_CREDENTIALS_FULL_URI needs https for the host ${hostname}`);
  }
  const file = settings.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
  const authorization = file
    ? await readToken(file)
    : settings.variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  const headers = authorization ? { authorization } : {};
  return parseCredentials(await ask(new Request(url, { headers })));
}

async function fromInstance(settings: AwsSettings): Promise<Credentials> {
  const advice = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or give the " +
    "machine a role";
  if (settings.variable("AWS_EC2_METADATA_DISABLED") === "true") throw new Error(advice);
  const agent = settings.variable("AWS_EC2_METADATA_SERVICE_ENDPOINT") ?? INSTANCE_AGENT;
  const call = (path: string, init: RequestInit) =>
    ask(new Request(new URL(`/latest/${path}`, agent), init), { timeoutMs: INSTANCE_TIMEOUT_MS })
      .catch(() => {
        throw new Error(advice);
      });
  const lifetime = { "x-aws-ec2-metadata-token-ttl-seconds": "60" };
  const token = await call("api/token", { method: "PUT", headers: lifetime });
  const init = { headers: { "x-aws-ec2-metadata-token": token } };
  const roles = "meta-data/iam/security-credentials/";
  return parseCredentials(await call(roles + (await call(roles, init)).trim(), init));
}

async function readToken(path: string): Promise<string> {
  return (await Deno.readTextFile(path)).replaceAll(/\s*\n\s*/g, "").trim();
}

async function ask(
  request: Request,
  { timeoutMs = SERVICE_TIMEOUT_MS, ...init }: { timeoutMs?: number; client?: Deno.HttpClient } =
    {},
): Promise<string> {
  const { host } = new URL(request.url);
  const signal = AbortSignal.timeout(timeoutMs);
  const response = await fetch(request, { ...init, signal }).catch(() => {
    throw new Error(`${host} doesn't answer`);
  });
  const text = await response.text();
  if (response.ok) return text;
  throw new Error(`${host} answers ${response.status} ${textIn(text, "Message")}`.trim());
}
