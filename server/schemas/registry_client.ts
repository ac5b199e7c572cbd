/**
 * Fetches schemas from a registry with Confluent's API. ⛔ It requests only paths below the
 * configured URL, and its errors quote nothing from a response but the status, because clients
 * receive them.
 *
 * @module
 */

import { z } from "zod";
import { type Clock, errorMessage, type HttpClient } from "../../world/mod.ts";
import { BoundedMap, InvalidSettingError, RateLimit, UnavailableError } from "../common/mod.ts";
import type { SchemaSource } from "./formats/types.ts";

/** The limits of one lookup, including its references. */
const LOOKUP_MS_MAX = 5000;
const SCHEMA_BYTES_MAX = 1024 * 1024;
const REFERENCES_MAX = 100;
/** Maximum number of concurrent lookups. */
const LOOKUPS_MAX = 8;
/** Maximum size of the cache: entries, and characters of schemas. */
const ENTRIES_MAX = 2000;
const CACHE_CHARS_MAX = 4 * 1024 * 1024;
/**
 * Time for which a schema is cached by its id, in milliseconds. Ids change only if the registry is
 * replaced.
 */
const ID_MS = 600_000;
/** The same for a subject's version, for the subjects of a schema, and for a failure. */
const VERSION_MS = 1000;
const SUBJECTS_MS = 10_000;
const FAILURE_MS = 10_000;
/** Each topic may cause one failed lookup a second, after a burst of this many. */
const FAILURES_BURST = 10;

const RegistryResponse = z.object({
  id: z.int32().nullish(),
  schema: z.string(),
  schemaType: z.enum(["AVRO", "JSON", "PROTOBUF"]).nullish(),
  references: z.array(z.object({ name: z.string(), subject: z.string(), version: z.int() }))
    .nullish(),
});

const SubjectsResponse = z.array(z.object({ subject: z.string() }));
const IdsResponse = z.array(z.object({ id: z.int32() }));

/** How a node reaches the registry. */
export interface RegistryAccess {
  /** Without a trailing slash. */
  readonly url: string;
  /** Adds the credentials and the certificate authority. */
  readonly http: HttpClient;
}

/** A schema. A lookup by id may not return the id. */
export interface RegisteredSchema extends SchemaSource {
  readonly id: number | null;
}

interface Budget {
  bytes: number;
  readonly endMs: number;
}

interface Entry {
  readonly result: Promise<unknown>;
  /** The last successful result. */
  value: unknown;
  chars: number;
  endMs: number;
}

/**
 * Owns the cache of schemas. Lookups throw `InvalidSettingError` for an unknown or unusable schema,
 * and `UnavailableError` if a retry may help.
 */
export class RegistryClient {
  readonly #access: RegistryAccess;
  readonly #clock: Clock;
  readonly #entries = new BoundedMap<string, Entry>(ENTRIES_MAX);
  /** By topic, so that binary data in one topic doesn't stop the lookups for the others. */
  readonly #failures = new BoundedMap<string, RateLimit>(ENTRIES_MAX);
  #lookups = 0;
  /** While the registry is down, lookups fail at once. */
  #outage = { reason: "", endMs: -Infinity };

  constructor(access: RegistryAccess, clock: Clock) {
    this.#access = access;
    this.#clock = clock;
  }

  /**
   * @param id A number or a GUID.
   * @param topic A topic for its values, or `TOPIC/key` for its keys.
   */
  byId(id: string, topic: string): Promise<RegisteredSchema> {
    const path = `schemas/${id.includes("-") ? "guids" : "ids"}/${id}`;
    const load = () => inContextOf(topic, (query) => this.#fetch(path + query));
    return this.#lookUp(`${path} ${topic}`, { topic, cacheMs: ID_MS, load });
  }

  /** Returns the subjects that have the schema, also deleted ones. `id` is as for {@link byId}. */
  subjectsOf(id: string, topic: string): Promise<string[]> {
    const load = async () => {
      const budget = this.#newBudget();
      const ids = id.includes("-")
        ? await this.#get(`schemas/guids/${id}/ids`, IdsResponse, budget)
        : [{ id }];
      const subjects: string[] = [];
      for (const each of ids) {
        const path = `schemas/ids/${each.id}/versions?deleted=true`;
        const get = (query: string) =>
          this.#get(path + query.replace("?", "&"), SubjectsResponse, budget);
        for (const { subject } of await inContextOf(topic, get)) subjects.push(subject);
      }
      return subjects;
    };
    return this.#lookUp(`subjects of ${id} ${topic}`, { topic, cacheMs: SUBJECTS_MS, load });
  }

  /** @param name `version` is a number or `latest`. */
  byVersion(name: { subject: string; version: string }, topic: string): Promise<RegisteredSchema> {
    const load = (path: string) => this.#fetch(path);
    return this.#lookUp(versionPath(name), { topic, cacheMs: VERSION_MS, load });
  }

  #lookUp<Value>(
    path: string,
    { cacheMs, load, topic }: {
      cacheMs: number;
      topic: string;
      load: (path: string) => Promise<Value>;
    },
  ): Promise<Value> {
    const cached = this.#entries.get(path);
    const nowMs = this.#clock.nowMs();
    if (cached && nowMs < cached.endMs) return cached.result as Promise<Value>;
    const stale = cacheMs === VERSION_MS ? null : (cached?.value ?? null) as Value | null;
    const failures = this.#failures.get(topic) ??
      new RateLimit(1, nowMs, { burstMs: 1000 * FAILURES_BURST });
    const refusal = nowMs < this.#outage.endMs
      ? this.#outage.reason
      : this.#lookups >= LOOKUPS_MAX
      ? "too many requests to the schema registry are in progress: retry"
      : failures.waitMs(nowMs, 1) > 0
      ? "the schema registry was not asked, because it lacks many schemas of this topic: retry"
      : null;
    if (refusal !== null) {
      return stale ? Promise.resolve(stale) : Promise.reject(new UnavailableError(refusal));
    }
    this.#failures.renew(topic, failures);
    this.#lookups++;
    const result = load(path).then((value) => {
      Object.assign(entry, {
        value,
        chars: JSON.stringify(value).length,
        endMs: this.#clock.nowMs() + cacheMs,
      });
      this.#evict();
      return value;
    }, (error) => {
      // The wait earns no allowance. Otherwise a slow registry would be asked for every id.
      failures.take(1 + (this.#clock.nowMs() - nowMs) / 1000, this.#clock.nowMs());
      entry.endMs = this.#clock.nowMs() + Math.min(cacheMs, FAILURE_MS);
      if (stale && error instanceof UnavailableError) return stale;
      throw error;
    }).finally(() => this.#lookups--);
    const entry: Entry = { result, value: stale, chars: cached?.chars ?? 0, endMs: Infinity };
    this.#entries.renew(path, entry);
    return result;
  }

  #evict(): void {
    let total = this.#entries.values().reduce((sum, { chars }) => sum + chars, 0);
    for (const [path, { chars }] of this.#entries) {
      if (total <= CACHE_CHARS_MAX) return;
      this.#entries.delete(path);
      total -= chars;
    }
  }

  #newBudget(): Budget {
    return { bytes: SCHEMA_BYTES_MAX, endMs: this.#clock.nowMs() + LOOKUP_MS_MAX };
  }

  async #fetch(path: string): Promise<RegisteredSchema> {
    const budget = this.#newBudget();
    const seen = new Set<string>();
    const references: { name: string; text: string }[] = [];
    const visit = async (path: string) => {
      const found = await this.#get(path, RegistryResponse, budget);
      for (const { name, ...version } of found.references ?? []) {
        if (seen.has(name)) continue;
        if (seen.add(name).size > REFERENCES_MAX) {
          throw new InvalidSettingError(`the schema has more than ${REFERENCES_MAX} references`);
        }
        // Messages outlive their subjects. Version -1 is the latest, which must not be a deleted
        // one.
        const query = version.version > 0 ? "?deleted=true" : "";
        const { schema: text } = await visit(versionPath(version) + query);
        references.push({ name, text });
      }
      return found;
    };
    const { id = null, schema: text, schemaType } = await visit(path);
    return { id, format: schemaType ?? "AVRO", text, references };
  }

  async #get<Value>(path: string, shape: z.ZodType<Value>, budget: Budget): Promise<Value> {
    const { http, url } = this.#access;
    const isFirst = budget.bytes === SCHEMA_BYTES_MAX;
    const timeoutMs = Math.max(1, Math.round(budget.endMs - this.#clock.nowMs()));
    const { status, text } = await http(`${url}/${path}`, { bytesMax: budget.bytes, timeoutMs })
      .catch((error) => {
        if (error instanceof RangeError) {
          throw new InvalidSettingError(
            `the schema and its references exceed ${SCHEMA_BYTES_MAX} bytes`,
          );
        }
        const reason = `the schema registry is unavailable: ${errorMessage(error)}`;
        if (isFirst) this.#outage = { reason, endMs: this.#clock.nowMs() + FAILURE_MS };
        throw new UnavailableError(reason);
      });
    budget.bytes -= text.length;
    if (status === 404 || status === 422) {
      throw new InvalidSettingError(`the schema registry has no ${path.slice(0, 300)}`);
    }
    const found = status === 200 &&
      await Promise.try(() => shape.parse(JSON.parse(text))).catch(() => null);
    if (found) return found;
    const flag = status === 401 || status === 403
      ? "--schema-registry-credentials-file"
      : "the registry and --schema-registry";
    throw new UnavailableError(
      `the schema registry returned status ${status} and no schema: check ${flag}`,
    );
  }
}

/**
 * ⛔ Each context of a registry numbers its schemas from 1, and the topic's subject selects the
 * context. An unknown id, and a schema of another subject, are known only without it.
 */
async function inContextOf<Value>(
  topic: string,
  get: (query: string) => Promise<Value>,
): Promise<Value> {
  const [name, part = "value"] = topic.split("/");
  const inAnyContext = await get("");
  return await get(`?subject=${encodeURIComponent(`${name}-${part}`)}`).catch((error) => {
    if (error instanceof InvalidSettingError) return inAnyContext;
    throw error;
  });
}

function versionPath({ subject, version }: { subject: string; version: number | string }): string {
  // A URL parser would resolve these as directories.
  if (/^\.{0,2}$/.test(subject)) throw new InvalidSettingError(`invalid subject "${subject}"`);
  return `subjects/${encodeURIComponent(subject.toWellFormed())}/versions/${version}`;
}
