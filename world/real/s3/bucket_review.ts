/**
 * Reads the bucket's configuration: lifecycle rules, versioning and Object Lock.
 *
 * @module
 */

import type { StoreFinding } from "../../object_store.ts";
import { isPassing, type S3Client, S3Error } from "./client.ts";
import type { WriteFeatures } from "./features.ts";
import type { S3Settings } from "./settings.ts";
import { elementsIn, textIn } from "./xml.ts";

/** Storage classes from which an object must be restored before it can be read. */
export const ARCHIVES: readonly string[] = ["GLACIER", "DEEP_ARCHIVE"];

const LIFECYCLE_ADVICE = 'Add the lifecycle rule of "Credentials and rights" in OPERATIONS.md';

/** Describes the lifecycle rules that delete or archive objects under `prefix`. Without permission there are none. */
export async function harmfulRules(client: S3Client, prefix: string): Promise<string[]> {
  const rules = enabledRules(await readConfiguration(client, "lifecycle") ?? "");
  return rules.flatMap((rule) => describeHarm(rule, prefix) ?? []);
}

/** Reports what keeps deleted data or incomplete uploads in `folder`, and what deletes live data. */
export async function reviewBucket(client: S3Client, folder: string): Promise<StoreFinding[]> {
  const lifecycle = await readConfiguration(client, "lifecycle");
  const versioning = await readConfiguration(client, "versioning");
  const lock = await readConfiguration(client, "object-lock");
  const rules = enabledRules(lifecycle ?? "");
  // A rule with a longer prefix or a size filter covers only some of the objects.
  const covering = rules.filter((rule) =>
    folder.startsWith(textIn(rule, "Prefix")) && !rule.includes("<ObjectSize")
  );
  const findings = rules.flatMap((rule) => describeHarm(rule, folder) ?? [])
    .map((harm): StoreFinding => ({
      status: "fail",
      text: `the lifecycle rule ${harm}`,
      advice: "Remove the rule, or limit it to other prefixes: restore points need old objects",
    }));
  if (lifecycle === null) findings.push(unreadable("lifecycle rules", "GetLifecycleConfiguration"));
  else if (!covering.some((rule) => rule.includes("<AbortIncompleteMultipartUpload"))) {
    const text = "no lifecycle rule removes the parts of an upload that a crash has interrupted";
    findings.push({ status: "warn", text, advice: LIFECYCLE_ADVICE });
  }
  findings.push(versioningFinding(versioning, covering));
  if (lock === null) findings.push(unreadable("Object Lock", "GetBucketObjectLockConfiguration"));
  else if (lock.includes("<DefaultRetention")) {
    const years = textIn(lock, "Years");
    const period = years ? `${years} years` : `${textIn(lock, "Days")} days`;
    findings.push({
      status: "warn",
      text: `Object Lock keeps each object for ${period}, also after its deletion`,
      advice: "Check that this fits your deadline for erasing data",
    });
  }
  return findings;
}

/** Reports the headers that writes use, and the settings that make a detected choice permanent. */
export function reviewFeatures(features: WriteFeatures, settings: S3Settings): StoreFinding[] {
  const { checksum, encryption } = features;
  const findings: StoreFinding[] = [
    checksum !== "none" ? { status: "ok", text: `uploads have a checksum: ${checksum}` } : {
      status: "warn",
      text: "uploads have no checksum, so the store can't detect a damaged one",
      advice: "Set WALRUS_S3_CHECKSUM=md5 if the store accepts it",
    },
  ];
  if (encryption === null) {
    findings.push({ status: "ok", text: "encryption: the bucket's default, if it has one" });
  } else if (settings.encryption === "auto") {
    const key = encryption.kmsKeyId ? ` and WALRUS_S3_KMS_KEY_ID=${encryption.kmsKeyId}` : "";
    findings.push({
      status: "warn",
      text: "the bucket requires an encryption header, which Walrus adds after a denied request",
      advice: `Set WALRUS_S3_ENCRYPTION=${encryption.algorithm}${key}`,
    });
  } else findings.push({ status: "ok", text: `encryption: ${encryption.algorithm}` });
  if (/^http:\/\/(?!(localhost|127\.[\d.]+|\[::1\])([:/]|$))/.test(settings.endpoint ?? "")) {
    const advice = "Use https in AWS_ENDPOINT_URL_S3";
    findings.push({ status: "warn", text: "messages go to the store without TLS", advice });
  }
  return findings;
}

function versioningFinding(xml: string | null, rules: readonly string[]): StoreFinding {
  if (xml === null) return unreadable("versioning", "GetBucketVersioning");
  const status = textIn(xml, "Status");
  if (status === "") {
    return { status: "ok", text: "versioning is off: a deletion removes the data" };
  }
  // `NewerNoncurrentVersions` keeps that many versions without a time limit.
  const days = rules.flatMap((rule) => elementsIn(rule, "NoncurrentVersionExpiration"))
    .filter((expiration) => !(Number(textIn(expiration, "NewerNoncurrentVersions")) > 0))
    .map((expiration) => Number(textIn(expiration, "NoncurrentDays")));
  if (days.length > 0) {
    return {
      status: "ok",
      text: `versioning keeps deleted data for ${Math.min(...days)} more days`,
    };
  }
  const text = status === "Enabled"
    ? "versioning keeps deleted data, and no lifecycle rule is known to expire it"
    : "versioning is suspended, but no lifecycle rule is known to expire the older versions";
  return { status: "warn", text, advice: LIFECYCLE_ADVICE };
}

function unreadable(what: string, permission: string): StoreFinding {
  const advice = `Allow s3:${permission}, or check it in the store's console`;
  return { status: "warn", text: `not checked: ${what}`, advice };
}

/** A subresource of the bucket as XML. Empty: it has none, or the store lacks the feature. `null`: access is denied. */
async function readConfiguration(client: S3Client, name: string): Promise<string | null> {
  try {
    const { bytes } = await client.send({ method: "GET", key: "", query: { [name]: "" } });
    return new TextDecoder().decode(bytes);
  } catch (error) {
    // A temporary failure must not look like "versioning is off".
    if (!(error instanceof S3Error) || isPassing(error)) throw error;
    return error.kind === "denied" ? null : "";
  }
}

/** Rules with a tag filter don't apply: our objects have no tags. */
function enabledRules(xml: string): string[] {
  return elementsIn(xml, "Rule")
    .filter((rule) => textIn(rule, "Status") === "Enabled" && !rule.includes("<Tag>"));
}

/** What a lifecycle rule does to objects under `prefix`; `null`: no harm. */
function describeHarm(rule: string, prefix: string): string | null {
  const own = textIn(rule, "Prefix");
  if (!own.startsWith(prefix) && !prefix.startsWith(own)) return null;
  const when = (xml: string) =>
    textIn(xml, "Days") ? `after ${textIn(xml, "Days")} days` : `on ${textIn(xml, "Date")}`;
  const effects = [
    ...elementsIn(rule, "Transition").filter((xml) =>
      ARCHIVES.includes(textIn(xml, "StorageClass"))
    )
      .map((xml) => `archives objects ${when(xml)}`),
    ...elementsIn(rule, "Expiration").filter((xml) => /<(Days|Date)>/.test(xml))
      .map((xml) => `deletes objects ${when(xml)}`),
  ];
  return effects.length === 0 ? null : `"${textIn(rule, "ID")}" ${effects.join(" and ")}`;
}
