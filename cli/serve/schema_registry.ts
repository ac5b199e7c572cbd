/**
 * The settings of `walrus serve` for a schema registry, and the access to it.
 *
 * @module
 */

import { resolve } from "node:path";
import {
  defineSettings,
  flagOf,
  type Setting,
  type SettingValues,
  stringType,
} from "../../server/common/mod.ts";
import type { SchemaWorld } from "../../server/schemas/mod.ts";
import { type HttpClient, withoutUrlSecrets } from "../../world/mod.ts";
import { readConfigFile, sendHttpRequest } from "../../world/real/mod.ts";
import { UsageError } from "../common/mod.ts";

const PATH = { hasFlag: true, type: stringType("a path", () => true), default: "" } as const;

/** The registry's settings. Each has a flag and an environment variable. */
export const REGISTRY_SETTINGS = defineSettings("process", {
  registryUrl: {
    ...PATH,
    name: "schema.registry",
    type: stringType("a URL", () => true),
    description:
      "URL of a schema registry with Confluent's API, for decoding and encoding messages.",
  },
  registryCredentials: {
    ...PATH,
    name: "schema.registry.credentials.file",
    description: "File with USER:PASSWORD or a bearer token for the schema registry.",
  },
  registryCa: {
    ...PATH,
    name: "schema.registry.ca",
    description: "File with the CA that signed the schema registry's certificate.",
  },
});

/**
 * Returns `NodeWorld.openSchemas`, if there is a registry. Its files are read for each request.
 * @throws {UsageError}
 */
export function registryOf(values: SettingValues): (() => Promise<SchemaWorld>) | undefined {
  const { registryCa, registryCredentials, registryUrl } = REGISTRY_SETTINGS;
  const text = values[registryUrl.name];
  if (text === undefined) {
    const given = [registryCa, registryCredentials].find(({ name }) => name in values);
    if (given) throw new UsageError(`${flagOf(given)} requires --schema-registry <url>.`);
    return undefined;
  }
  if (!/^https?:\/\/[^@?#,]+$/.test(text) || !URL.canParse(text)) {
    const shownUrl = withoutUrlSecrets(text);
    const credentialsFlag = flagOf(registryCredentials);
    throw new UsageError(
      `Invalid --schema-registry ${shownUrl}: expected one http or https URL. Put credentials in ${credentialsFlag}.`,
    );
  }
  const read = async (setting: Setting) =>
    values[setting.name] &&
    (await readConfigFile(resolve(values[setting.name]!)).catch(({ message }) => {
      throw new Error(`can't read ${flagOf(setting)}: ${message}`);
    })).trim();
  const http: HttpClient = async (url, options) => {
    const secret = await read(registryCredentials);
    return await sendHttpRequest(url, {
      ...options,
      authorities: await read(registryCa),
      headers: secret ? { authorization: authorizationOf(secret) } : {},
    });
  };
  return async () => {
    const { SchemaSandbox } = await import("../workers/schema_sandbox.ts");
    return { url: text.replace(/\/+$/, ""), http, convert: new SchemaSandbox().convert };
  };
}

function authorizationOf(secret: string): string {
  if (secret.includes(":")) return `Basic ${new TextEncoder().encode(secret).toBase64()}`;
  // ⛔ The runtime's error for an invalid header would quote it.
  if (/^[!-~]+$/.test(secret)) return `Bearer ${secret}`;
  throw new Error("--schema-registry-credentials-file must contain USER:PASSWORD or a token");
}
