/**
 * The settings that all tools for AWS share: environment variables, then a profile in `~/.aws`.
 *
 * @module
 */

import { ObjectStoreError } from "../../object_store.ts";

/** Returns the value of an environment variable. */
export type Environment = (name: string) => string | undefined;

/** The settings of a profile, by their names in the file. */
export type Profile = Readonly<Record<string, string | undefined>>;

/** The environment, and the files as they were when they were read. */
export class AwsSettings {
  readonly #environment: Environment;
  readonly #profiles = new Map<string, Profile>();

  private constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** @throws {ObjectStoreError} if a file that a variable names can't be read. */
  static async read(environment: Environment): Promise<AwsSettings> {
    const settings = new AwsSettings(environment);
    const files = [["AWS_CONFIG_FILE", "config"], ["AWS_SHARED_CREDENTIALS_FILE", "credentials"]];
    for (const [variable, name] of files) {
      const path = settings.variable(variable!);
      const usual = `${environment("HOME")}/.aws/${name}`;
      // A missing file counts as empty, as in other tools. A service may have no right to look into a home.
      const text = await Deno.readTextFile(path ?? usual).catch((error) => {
        if (path === undefined || error instanceof Deno.errors.NotFound) return "";
        throw new ObjectStoreError("denied", `can't read ${variable}: ${error.message}`);
      });
      settings.#addProfiles(text);
    }
    return settings;
  }

  /** An empty variable counts as unset. */
  variable(name: string): string | undefined {
    return this.#environment(name) || undefined;
  }

  /** The profile with this name. Default: that of `AWS_PROFILE`, or `default`. */
  profile(name: string = this.variable("AWS_PROFILE") ?? "default"): Profile | undefined {
    return this.#profiles.get(name);
  }

  get region(): string {
    return this.variable("AWS_REGION") ?? this.variable("AWS_DEFAULT_REGION") ??
      this.profile()?.region ?? "us-east-1";
  }

  /** The address of a service, without a slash at the end, if it isn't AWS' own. */
  endpoint(service: "S3" | "STS"): string | undefined {
    const url = this.variable(`AWS_ENDPOINT_URL_${service}`) ?? this.variable("AWS_ENDPOINT_URL") ??
      this.profile()?.endpoint_url;
    if (url === undefined || (/^https?:\/\//.test(url) && URL.canParse(url))) {
      return url?.replace(/\/+$/, "");
    }
    const text = `AWS_ENDPOINT_URL_${service} is ${url}: it must be like https://s3.example.com`;
    throw new ObjectStoreError("unavailable", text);
  }

  /** Connections that also trust the CA in `AWS_CA_BUNDLE`. The caller closes them. */
  async openHttp(): Promise<Deno.HttpClient> {
    const path = this.variable("AWS_CA_BUNDLE") ?? this.profile()?.ca_bundle;
    try {
      const caCerts = path === undefined ? [] : [await Deno.readTextFile(path)];
      // With HTTP/2 all uploads and reads would share one connection.
      return Deno.createHttpClient({ caCerts, http2: false });
    } catch (error) {
      const text = `can't use AWS_CA_BUNDLE: ${(error as Error).message}`;
      throw new ObjectStoreError("unavailable", text);
    }
  }

  #addProfiles(text: string): void {
    let name = "";
    for (const line of text.split(/\r?\n/)) {
      name = /^\s*\[\s*(?:profile\s+)?(.*?)\s*\]/.exec(line)?.[1] ?? name;
      const [, key, value] = /^\s*(\w+)\s*=\s*(\S.*?)(?:\s+[#;].*)?\s*$/.exec(line) ?? [];
      if (key === undefined) continue;
      this.#profiles.set(name, { ...this.#profiles.get(name), [key.toLowerCase()]: value });
    }
  }
}

/** The host of one of AWS' own services. */
export function awsHost(service: "s3" | "sts", region: string): string {
  return `${service}.${region}.amazonaws.com${region.startsWith("cn-") ? ".cn" : ""}`;
}
