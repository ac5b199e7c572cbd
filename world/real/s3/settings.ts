/**
 * S3 settings, read from environment variables first and then from the profile in `~/.aws`. A
 * setting uses the standard AWS name if there is one. docs/operating/backup.md#configure-a-bucket
 * lists them.
 *
 * @module
 */

import { loadSharedConfigFiles } from "@smithy/core/config";
import { ObjectStoreError } from "../../object_store.ts";
import { withoutUrlSecrets } from "../../printable.ts";

/** Returns the value of an environment variable. */
export type Environment = (name: string) => string | undefined;

/** One section of the AWS config files. Nested keys are dotted: `s3.addressing_style`. */
type Section = Readonly<Record<string, string | undefined>>;

/** The profile that `AWS_PROFILE` selects. */
export interface Profile {
  name: string;
  /** `null` if neither file has this profile. */
  values: Section | null;
  /** The `services` section that the profile names. */
  services: Section;
  configPath: string;
  credentialsPath: string;
}

/** Server-side encryption, with the values of the request headers. */
export interface Encryption {
  algorithm: string;
  kmsKeyId?: string | undefined;
}

/** `auto` means that Walrus detects the value from the object store's responses (`features.ts`). */
export interface S3Settings {
  /** The endpoint URL without a trailing slash, or `undefined` for AWS. */
  endpoint: string | undefined;
  /** The part of AWS's host name before the region, such as `s3` or `s3-fips.dualstack`. */
  service: string;
  region: string;
  addressingStyle: "auto" | "path" | "virtual";
  /** The checksum in write requests. */
  checksum: "auto" | "crc32c" | "md5" | "none";
  /** Whether HEAD may request the stored checksum. */
  readsChecksums: boolean;
  conditionalWrites: "auto" | "off";
  encryption: "auto" | "none" | Encryption;
  /** Additional trusted certificates, as PEM. */
  caBundle: string | undefined;
  /** Whether an HTTP proxy is configured in the environment. */
  hasProxy: boolean;
}

/** A value, and the name under which it was configured. */
interface Setting {
  name: string;
  value: string;
}

const PROXY_VARIABLES: readonly string[] = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"];

/**
 * Reads and validates all settings. An empty variable counts as unset.
 * @throws {ObjectStoreError}
 */
export async function readSettings(environment: Environment): Promise<S3Settings> {
  const profile = await readProfile(environment);
  const find = (...names: string[]) => findSetting(names, { environment, profile });
  // Validate the STS endpoint here, because the SDK's errors would quote it unredacted.
  endpointOf(find("AWS_ENDPOINT_URL_STS"));
  const isSet = (name: string) =>
    /^true$/i.test(find(`AWS_${name.toUpperCase()}`, name)?.value ?? "");
  const endpoint = isSet("ignore_configured_endpoint_urls") ? undefined : endpointOf(
    find("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "s3.endpoint_url", "endpoint_url"),
  );
  const isWhenRequired = (name: string) =>
    choiceOf(find(`AWS_${name.toUpperCase()}`, name), ["when_supported", "when_required"]) ===
    "when_required";
  const checksum = choiceOf(find("WALRUS_S3_CHECKSUM"), ["auto", "crc32c", "md5", "none"]);
  const style = find("WALRUS_S3_ADDRESSING_STYLE", "s3.addressing_style");
  const addressingStyle = choiceOf(style, ["auto", "path", "virtual"]);
  if (addressingStyle === "virtual" && /^https?:\/\/(\[|[\d.]+([:/]|$))/.test(endpoint ?? "")) {
    throw badSetting(style!, "Use path, or an endpoint with a host name instead of an IP address");
  }
  return {
    endpoint,
    service: (isSet("use_fips_endpoint") ? "s3-fips" : "s3") +
      (isSet("use_dualstack_endpoint") ? ".dualstack" : ""),
    region: regionOf(find("AWS_REGION", "AWS_DEFAULT_REGION", "region")),
    addressingStyle,
    // `when_required` exists for object stores that reject `x-amz-checksum` headers. They all
    // support Content-MD5.
    checksum: checksum === "auto" && isWhenRequired("request_checksum_calculation")
      ? "md5"
      : checksum,
    readsChecksums: !isWhenRequired("response_checksum_validation"),
    conditionalWrites: choiceOf(find("WALRUS_S3_CONDITIONAL_WRITES"), ["auto", "off"]),
    encryption: encryptionOf(find("WALRUS_S3_ENCRYPTION"), find("WALRUS_S3_KMS_KEY_ID")),
    caBundle: await readCaBundle(find("AWS_CA_BUNDLE", "ca_bundle")),
    hasProxy: PROXY_VARIABLES.some((name) => environment(name) || environment(name.toLowerCase())),
  };
}

/**
 * Reads both AWS config files, which may be missing.
 * @throws {ObjectStoreError} if a configured one is unreadable.
 */
export async function readProfile(environment: Environment): Promise<Profile> {
  const pathOf = async (variable: string, file: string) => {
    const value = environment(variable);
    if (!value) return `${environment("HOME") ?? ""}/.aws/${file}`;
    // The SDK treats an unreadable file as empty, which would hide incorrect permissions.
    await Deno.readFile(value).catch((error) => {
      if (!(error instanceof Deno.errors.NotFound)) throw unreadableFile(variable, error);
    });
    return value;
  };
  const configPath = await pathOf("AWS_CONFIG_FILE", "config");
  const credentialsPath = await pathOf("AWS_SHARED_CREDENTIALS_FILE", "credentials");
  const { configFile, credentialsFile } = await loadSharedConfigFiles({
    configFilepath: configPath,
    filepath: credentialsPath,
    ignoreCache: true,
  });
  const name = environment("AWS_PROFILE") || "default";
  const exists = name in configFile || name in credentialsFile;
  const values = exists ? { ...configFile[name], ...credentialsFile[name] } : null;
  const services = configFile[`services.${values?.services}`] ?? {};
  return { name, values, services, configPath, credentialsPath };
}

/**
 * Returns the first of `names` that is set. Uppercase names are environment variables, and others
 * profile keys.
 */
function findSetting(
  names: readonly string[],
  { environment, profile }: { environment: Environment; profile: Profile },
): Setting | undefined {
  for (const name of names) {
    const isVariable = name === name.toUpperCase();
    const value = isVariable ? environment(name) : profile.services[name] ?? profile.values?.[name];
    if (value) return { name: isVariable ? name : `${name} of profile ${profile.name}`, value };
  }
}

/** Validates an enum setting. The first choice is the default. */
function choiceOf<const T extends string>(setting: Setting | undefined, choices: readonly T[]): T {
  if (setting === undefined) return choices[0]!;
  const choice = choices.find((one) => one.toLowerCase() === setting.value.toLowerCase());
  if (choice !== undefined) return choice;
  throw badSetting(setting, `Use ${choices.slice(0, -1).join(", ")} or ${choices.at(-1)}`);
}

function endpointOf(setting: Setting | undefined): string | undefined {
  if (setting === undefined) return undefined;
  const { name, value } = setting;
  if (/^https?:\/\/[^@?#\s]+$/.test(value) && URL.canParse(value)) return value.replace(/\/+$/, "");
  const advice = value.includes("@")
    ? "Use a URL such as https://s3.example.com, and set the keys in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
    : "Use a URL such as https://s3.example.com";
  // The value is a single URL, so redact the password even if it contains spaces.
  const redacted = value.replace(/^(\w+:\/\/)?.*@/s, "$1***@");
  throw badSetting({ name, value: redacted.replace(/[?#].*/s, "?***") }, advice);
}

function regionOf(setting: Setting | undefined): string {
  if (setting === undefined) return "us-east-1";
  if (/^[\w.-]+$/.test(setting.value)) return setting.value;
  throw badSetting(setting, "Use a region such as eu-west-1");
}

function encryptionOf(
  setting: Setting | undefined,
  kmsKey: Setting | undefined,
): S3Settings["encryption"] {
  const choice = choiceOf(setting, ["auto", "none", "AES256", "aws:kms", "aws:kms:dsse"]);
  if (kmsKey === undefined) {
    return choice === "auto" || choice === "none" ? choice : { algorithm: choice };
  }
  if (choice === "none" || choice === "AES256") {
    throw badSetting(setting!, `Use aws:kms, or unset ${kmsKey.name}`);
  }
  if (!/^[!-~]+$/.test(kmsKey.value)) throw badSetting(kmsKey, "Use the key's ARN, id or alias");
  return { algorithm: choice === "auto" ? "aws:kms" : choice, kmsKeyId: kmsKey.value };
}

async function readCaBundle(setting: Setting | undefined): Promise<string | undefined> {
  if (setting === undefined) return undefined;
  const text = await Deno.readTextFile(setting.value).catch((error) => {
    throw unreadableFile(setting.name, error);
  });
  if (text.includes("-----BEGIN CERTIFICATE-----")) return text;
  throw badSetting(setting, "Specify a file with certificates in PEM format");
}

function badSetting({ name, value }: Setting, advice: string): ObjectStoreError {
  const text = `invalid value ${JSON.stringify(withoutUrlSecrets(value))} for ${name}`;
  return new ObjectStoreError("unavailable", text, { advice });
}

function unreadableFile(name: string, error: Error): ObjectStoreError {
  return new ObjectStoreError("unavailable", `failed to read ${name}: ${error.message}`, {
    advice: "Check the path, and that the user that runs Walrus has permission to read the file",
  });
}
