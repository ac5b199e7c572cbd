/**
 * Requests to an OpenID Connect provider (OpenID Connect Discovery 1.0, section 4).
 *
 * @module
 */

import { errorMessage, type HttpClient, type HttpOptions } from "../../../world/mod.ts";
import { isSecureUrl, type IssuerConfig } from "../../common/mod.ts";

/** The limits of a request. The timeout is below the time that a client has to log in. */
const LIMITS = { bytesMax: 512 * 1024, timeoutMs: 4000 };

/** Dependencies of {@link Provider}. */
export interface ProviderDeps {
  readonly http: HttpClient;
  readonly readConfigFile: (path: string) => Promise<string>;
}

type JsonObject = Readonly<Record<string, unknown>>;

/**
 * Owns the discovery document of one issuer. It reads its files for each request, because they are
 * renewed.
 */
export class Provider {
  /** Number of requests that were sent for keys and discovery. */
  requests = 0;
  readonly #deps: ProviderDeps;
  #discovery: JsonObject | null = null;

  constructor(readonly config: IssuerConfig, deps: ProviderDeps) {
    this.#deps = deps;
  }

  /** The discovery document, if the last {@link fetchKeys} needed it and succeeded. */
  get discovery(): JsonObject | null {
    return this.#discovery;
  }

  /** Returns the unvalidated key set. */
  async fetchKeys(): Promise<JsonObject> {
    const { keys, signOn } = this.config;
    try {
      if (keys === undefined || signOn) this.#discovery ??= await this.#discover();
      if (keys?.startsWith("/")) return parseObject(await this.readFile(keys), keys);
      return await this.#get(keys ?? this.#discovery!.jwks_uri as string);
    } catch (error) {
      this.#discovery = null; // the keys may have moved
      throw error;
    }
  }

  /** Sends a request that trusts the provider's certificate authority. */
  async send(
    url: string,
    request: Pick<HttpOptions, "body" | "headers" | "method">,
  ): ReturnType<HttpClient> {
    const { caFile } = this.config;
    const authorities = caFile && await this.readFile(caFile);
    return await this.#deps.http(url, { ...request, ...LIMITS, authorities });
  }

  /** Returns the text of a configured file, without surrounding white space. */
  async readFile(path: string): Promise<string> {
    try {
      return (await this.#deps.readConfigFile(path)).trim();
    } catch (error) {
      throw new Error(`can't read ${path}: ${errorMessage(error)}`);
    }
  }

  async #discover(): Promise<JsonObject> {
    const { keys, signOn, url } = this.config;
    const document = await this.#get(`${url.replace(/\/$/, "")}/.well-known/openid-configuration`);
    if (document.issuer !== url) {
      const actual = JSON.stringify(document.issuer);
      throw new Error(
        `the provider's issuer is ${actual}, but --oidc-issuer is "${url}": they must be equal`,
      );
    }
    for (
      const name of [
        ...keys ? [] : ["jwks_uri"],
        ...signOn ? ["authorization_endpoint", "token_endpoint"] : [],
      ]
    ) {
      const endpoint = document[name];
      const isAllowed = typeof endpoint === "string" && isSecureUrl(endpoint) &&
        (endpoint.startsWith("https:") || url.startsWith("http:"));
      if (!isAllowed) {
        throw new Error(
          `the provider's ${name} is ${JSON.stringify(endpoint)}: expected an https URL`,
        );
      }
    }
    return document;
  }

  async #get(url: string): Promise<JsonObject> {
    const { providerTokenFile: file } = this.config;
    const token = file && await this.readFile(file);
    // ⛔ The runtime's error for an invalid header would quote the token.
    if (token && !/^[!-~]+$/.test(token)) throw new Error(`${file} must contain only a token`);
    this.requests++;
    const { status, text } = await this.send(url, {
      headers: token ? { authorization: `Bearer ${token}` } : {},
    });
    if (status === 200) return parseObject(text, url);
    const hint = status === 401 || status === 403 ? ": check --oidc-provider-token-file" : "";
    throw new Error(`${url} returned status ${status}${hint}`);
  }
}

function parseObject(text: string, source: string): JsonObject {
  try {
    return { ...JSON.parse(text) };
  } catch {
    throw new Error(`${source} is not JSON`);
  }
}
