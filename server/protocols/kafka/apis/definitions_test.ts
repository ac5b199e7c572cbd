import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import type { ApiSchema, Fields, FieldType } from "../codec/mod.ts";
import { type ApiName, APIS } from "../frames.ts";

const KAFKA_VERSION = "4.4.0";
const CACHE = fileURLToPath(new URL("../../../../.cache/", import.meta.url));
const DEFINITIONS = `${CACHE}kafka-definitions-${KAFKA_VERSION}`;

/**
 * Downloads and caches the message definitions from Kafka's Maven artifact. Returns the failure
 * reason, or null.
 */
async function fetchDefinitions(): Promise<string | null> {
  if (await hasDefinitions()) return null;
  await Deno.mkdir(CACHE, { recursive: true });
  // The directory is renamed once it is complete. Maven also leaves a file in its working
  // directory.
  const directory = await Deno.makeTempDir({ dir: CACHE });
  const args = [
    "-q",
    "-B",
    "dependency:unpack",
    `-Dartifact=org.apache.kafka:kafka-clients:${KAFKA_VERSION}`,
    "-Dmdep.unpack.includes=common/message/*.json",
    `-DoutputDirectory=${directory}`,
  ];
  try {
    const { success } = await new Deno.Command("mvn", { args, cwd: directory }).output();
    if (!success) return "Maven can't fetch Kafka's definitions";
    await Deno.rename(directory, DEFINITIONS);
    return null;
  } catch (error) {
    if (await hasDefinitions()) return null; // a concurrent test run downloaded them first
    if (error instanceof Deno.errors.NotFound) return "Maven is not installed";
    throw error;
  } finally {
    await Deno.remove(directory, { recursive: true }).catch(() => {});
  }
}

async function hasDefinitions(): Promise<boolean> {
  return await Deno.stat(DEFINITIONS).then(() => true, () => false);
}

/** One field in one version, normalized so that both definitions can be compared. */
interface Seen {
  name: string;
  type: string;
  isNullable: boolean;
  default: string;
  fields: Seen[];
}

/** The subset of Kafka's definition format that this test uses. */
interface Definition {
  apiKey: number;
  validVersions: string;
  flexibleVersions: string;
  fields: DefinedField[];
  commonStructs?: { name: string; fields: DefinedField[] }[];
}

interface DefinedField {
  name: string;
  type: string;
  versions: string;
  nullableVersions?: string;
  taggedVersions?: string;
  default?: unknown;
  fields?: DefinedField[];
}

async function readDefinition(name: string): Promise<Definition> {
  const text = await Deno.readTextFile(`${DEFINITIONS}/common/message/${name}.json`);
  return JSON.parse(text.replaceAll(/^\s*\/\/.*$/gm, ""));
}

/** Whether a range such as "3", "3+", "3-5" or "none" includes the version. */
function holds(range: string | undefined, version: number): boolean {
  const match = /^(\d+)(\+|-(\d+))?$/.exec(range ?? "none");
  if (match === null) return false;
  const [, first, rest, last] = match;
  return version >= Number(first) &&
    (rest === "+" || version <= Number(rest === undefined ? first : last));
}

/** Tagged fields are skipped. */
function seenByKafka(fields: DefinedField[], version: number, root: Definition): Seen[] {
  const present = fields.filter(({ taggedVersions, versions }) =>
    holds(versions, version) && !holds(taggedVersions, version)
  );
  return present.map((field) => {
    const element = field.type.replace("[]", "");
    const struct = field.fields ??
      root.commonStructs?.find(({ name }) => name === element)?.fields;
    return {
      name: field.name[0]!.toLowerCase() + field.name.slice(1),
      type: struct === undefined ? field.type : field.type.replace(element, "struct"),
      isNullable: holds(field.nullableVersions, version),
      default: normalDefault(field.default),
      fields: struct === undefined ? [] : seenByKafka(struct, version, root),
    };
  });
}

function seenByUs(fields: Fields, version: number): Seen[] {
  return Object.entries(fields).flatMap(([name, field]): Seen[] => {
    const options = typeof field === "object" && "type" in field ? field : { type: field };
    const { since = 0, until = Infinity, nullable = Infinity } = options;
    if (version < since || version > until || options.tag !== undefined) return [];
    const element = options.type instanceof Array ? options.type[0] : options.type;
    const isArray = element !== options.type;
    return [{
      name,
      type: (isArray ? "[]" : "") + typeName(element),
      isNullable: version >= nullable,
      default: normalDefault(options.default),
      fields: typeof element === "object" ? seenByUs(element as Fields, version) : [],
    }];
  });
}

function typeName(type: FieldType): string {
  if (typeof type === "object") return "struct";
  return type === "id64" ? "int64" : type;
}

/** Zero, false and empty are implicit defaults. */
function normalDefault(value: unknown): string {
  const text = String(value ?? (value === null ? "null" : "")).toLowerCase();
  if (["", "0", "false"].includes(text)) return "";
  return /^0x/.test(text) ? String(Number(text)) : text;
}

const missing = await fetchDefinitions();

const SKIP_NOTE = missing === null ? "" : ` (skipped: ${missing})`;
Deno.test({
  name: `APIS has the same fields as Kafka's definitions, in every version${SKIP_NOTE}`,
  ignore: missing !== null,
  fn: async () => {
    for (const [name, schema] of Object.entries(APIS) as [ApiName, ApiSchema][]) {
      for (const side of ["request", "response"] as const) {
        const definition = await readDefinition(
          name + (side === "request" ? "Request" : "Response"),
        );
        assert.equal(schema.key, definition.apiKey, name);
        for (let version = schema.versions[0]; version <= schema.versions[1]; version++) {
          const what = `${name} ${side}, version ${version}`;
          assert.ok(holds(definition.validVersions, version), `${what} exists`);
          assert.equal(
            version >= schema.flexible,
            holds(definition.flexibleVersions, version),
            what,
          );
          assert.deepEqual(
            seenByUs(schema[side], version),
            seenByKafka(definition.fields, version, definition),
            what,
          );
        }
      }
    }
  },
});
