/**
 * Checks the bucket's configuration: lifecycle rules, versioning and Object Lock.
 *
 * @module
 */

import type { StoreFinding } from "../../object_store.ts";
import { isTransient, type S3Client, S3Error } from "./client.ts";
import type { WriteFeatures } from "./features.ts";
import type { S3Settings } from "./settings.ts";
import { elementsIn, textIn } from "./xml.ts";

/** Storage classes from which an object must be restored before it can be read. */
export const ARCHIVES: readonly string[] = ["GLACIER", "DEEP_ARCHIVE"];

const INTELLIGENT_TIERING = "INTELLIGENT_TIERING";
const LIFECYCLE_ADVICE = "Add the lifecycle rule from docs/operating/backup.md#configure-a-bucket";

/**
 * Describes the lifecycle rules that delete or archive objects under `prefix`. Empty if access is
 * denied.
 */
export async function harmfulRules(client: S3Client, prefix: string): Promise<string[]> {
  const rules = enabledRules(await readConfiguration(client, "lifecycle") ?? "");
  const archives = await archiveClasses(client, { prefix, rules }) ?? ARCHIVES;
  return rules.flatMap((rule) => describeHarm(rule, { archives, prefix }) ?? []);
}

/**
 * Reports configuration that retains deleted data or incomplete uploads under `prefix`, or that
 * deletes live data.
 */
export async function reviewBucket(client: S3Client, prefix: string): Promise<StoreFinding[]> {
  const lifecycle = await readConfiguration(client, "lifecycle");
  const versioning = await readConfiguration(client, "versioning");
  const lock = await readConfiguration(client, "object-lock");
  const rules = enabledRules(lifecycle ?? "");
  // A rule with a longer prefix or a size filter covers only some of the objects.
  const coveringRules = rules.filter((rule) =>
    prefix.startsWith(textIn(rule, "Prefix")) && !rule.includes("<ObjectSize")
  );
  const archives = await archiveClasses(client, { prefix, rules });
  const findings = rules.flatMap((rule) =>
    describeHarm(rule, { archives: archives ?? ARCHIVES, prefix }) ?? []
  )
    .map((harm): StoreFinding => ({
      status: "fail",
      text: `the lifecycle rule ${harm}`,
      advice:
        "Remove the rule, or limit it to other prefixes. Restore points depend on old objects",
    }));
  if (lifecycle === null) findings.push(notChecked("lifecycle rules", "GetLifecycleConfiguration"));
  else if (!coveringRules.some((rule) => rule.includes("<AbortIncompleteMultipartUpload"))) {
    const text = "no lifecycle rule aborts incomplete multipart uploads, which a crash can leave";
    findings.push({ status: "warn", text, advice: LIFECYCLE_ADVICE });
  }
  if (archives === null) {
    findings.push(
      notChecked("Intelligent-Tiering archive tiers", "GetIntelligentTieringConfiguration"),
    );
  }
  findings.push(versioningFinding(versioning, coveringRules));
  if (/\bgoogleapis\.com\b/.test((await client.settings()).endpoint ?? "")) {
    findings.push({
      status: "warn",
      text: "not checked: soft delete, which retains deleted objects for 7 days by default",
      advice: "Check that the bucket's policy is compatible with your data erasure deadline",
    });
  }
  if (lock === null) findings.push(notChecked("Object Lock", "GetBucketObjectLockConfiguration"));
  else if (lock.includes("<DefaultRetention")) {
    const years = textIn(lock, "Years");
    const period = years ? `${years} years` : `${textIn(lock, "Days")} days`;
    findings.push({
      status: "warn",
      text: `Object Lock retains each object for ${period}, even after it is deleted`,
      advice: "Check that this is compatible with your data erasure deadline",
    });
  }
  return findings;
}

/**
 * Reports the optional headers that writes use, and the settings that would pin a detected choice.
 */
export function reviewFeatures(features: WriteFeatures, settings: S3Settings): StoreFinding[] {
  const { checksum, encryption } = features;
  const findings: StoreFinding[] = [
    checksum !== "none" ? { status: "ok", text: `uploads have a checksum: ${checksum}` } : {
      status: "warn",
      text: "uploads have no checksum, so the object store cannot detect corruption",
      advice: "Set WALRUS_S3_CHECKSUM=md5 if the object store supports it",
    },
  ];
  if (encryption === null) {
    findings.push({ status: "ok", text: "encryption: the bucket default, if any" });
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
    findings.push({ status: "warn", text: "data is sent to the object store without TLS", advice });
  }
  return findings;
}

function versioningFinding(xml: string | null, rules: readonly string[]): StoreFinding {
  if (xml === null) return notChecked("versioning", "GetBucketVersioning");
  const status = textIn(xml, "Status");
  if (status === "") {
    return { status: "ok", text: "versioning is off" };
  }
  // `NewerNoncurrentVersions` retains that number of versions indefinitely.
  const days = rules.flatMap((rule) => elementsIn(rule, "NoncurrentVersionExpiration"))
    .filter((expiration) => !(Number(textIn(expiration, "NewerNoncurrentVersions")) > 0))
    .map((expiration) => Number(textIn(expiration, "NoncurrentDays")));
  if (days.length > 0) {
    return {
      status: "ok",
      text: `versioning retains deleted data for ${Math.min(...days)} more days`,
    };
  }
  const text = status === "Enabled"
    ? "versioning retains deleted data, and no lifecycle rule was found that expires it"
    : "versioning is suspended, but no lifecycle rule was found that expires noncurrent versions";
  return { status: "warn", text, advice: LIFECYCLE_ADVICE };
}

function notChecked(what: string, permission: string): StoreFinding {
  const advice = `Allow s3:${permission}, or check the setting in the object store's console`;
  return { status: "warn", text: `not checked: ${what}`, advice };
}

/**
 * Reads a bucket subresource as XML. Returns "" if it is unset or unsupported, and `null` if access
 * is denied.
 */
async function readConfiguration(client: S3Client, name: string): Promise<string | null> {
  try {
    const { bytes } = await client.send({ method: "GET", key: "", query: { [name]: "" } });
    return new TextDecoder().decode(bytes);
  } catch (error) {
    // A transient failure must not be reported as "versioning is off".
    if (!(error instanceof S3Error) || isTransient(error)) throw error;
    return error.kind === "denied" ? null : "";
  }
}

/**
 * Returns the enabled rules. Those of Google Cloud Storage have no status. Rules with a tag filter
 * never apply, because Walrus does not tag objects.
 */
function enabledRules(xml: string, element = "Rule"): string[] {
  return elementsIn(xml, element)
    .filter((rule) => textIn(rule, "Status") !== "Disabled" && !rule.includes("<Tag>"));
}

/**
 * Returns the S3 storage classes that would archive the objects under `prefix`, and so make them
 * unreadable. Intelligent-Tiering counts only if a lifecycle rule moves the objects there, and its
 * archive tiers are enabled. Returns `null` if access to that configuration is denied.
 */
async function archiveClasses(
  client: S3Client,
  { prefix, rules }: { prefix: string; rules: readonly string[] },
): Promise<readonly string[] | null> {
  if (!rules.some((rule) => overlaps(rule, prefix) && rule.includes(INTELLIGENT_TIERING))) {
    return ARCHIVES;
  }
  const xml = await readConfiguration(client, "intelligent-tiering");
  if (xml === null) return null;
  const tierings = enabledRules(xml, "IntelligentTieringConfiguration");
  return tierings.some((each) => overlaps(each, prefix))
    ? [...ARCHIVES, INTELLIGENT_TIERING]
    : ARCHIVES;
}

/** Whether the rule applies to any object under `prefix`. */
function overlaps(rule: string, prefix: string): boolean {
  const rulePrefix = textIn(rule, "Prefix") || textIn(rule, "MatchesPrefix");
  return rulePrefix.startsWith(prefix) || prefix.startsWith(rulePrefix);
}

/**
 * Describes how a lifecycle rule deletes or archives objects under `prefix`. Returns `null` if it
 * does neither.
 */
function describeHarm(
  rule: string,
  { archives, prefix }: { archives: readonly string[]; prefix: string },
): string | null {
  if (!overlaps(rule, prefix)) return null;
  const when = (xml: string) =>
    textIn(xml, "Days") ? `after ${textIn(xml, "Days")} days` : `on ${textIn(xml, "Date")}`;
  const effects = [
    ...elementsIn(rule, "Transition").filter((xml) =>
      archives.includes(textIn(xml, "StorageClass"))
    )
      .map((xml) => `archives objects ${when(xml)}`),
    ...elementsIn(rule, "Expiration").filter((xml) => /<(Days|Date)>/.test(xml))
      .map((xml) => `deletes objects ${when(xml)}`),
    // The form of Google Cloud Storage. The other conditions select only old versions.
    ...elementsIn(rule, "Action").filter((xml) => xml.includes("<Delete"))
      .filter(() => !/<IsLive>false|Noncurrent|<NumberOfNewerVersions>[1-9]/.test(rule))
      .map(() => "deletes objects"),
  ];
  return effects.length === 0 ? null : `"${textIn(rule, "ID")}" ${effects.join(" and ")}`;
}
