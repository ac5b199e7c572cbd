/**
 * JSON Schema. The payload is the JSON itself, so only encoding needs the schema. The library
 * fetches no URL.
 *
 * @module
 */

import {
  dereference,
  type Schema,
  type SchemaDraft,
  validate,
  type ValidationResult,
} from "@cfworker/json-schema";
import type { Codec, SchemaSource } from "./types.ts";

type Validator = (json: unknown) => ValidationResult;

/** Returns the codec of a JSON schema. */
export function jsonSchemaCodec(source: SchemaSource): Codec {
  const decoder = new TextDecoder("utf-8", { fatal: true });
  let validator: Validator | undefined;
  return {
    decode: (payload) => {
      const json = decoder.decode(payload);
      JSON.parse(json);
      return json;
    },
    encode: (json, message) => {
      // A lookup passes a stored key. Producers need not validate, so it must also find an invalid
      // one.
      if (message instanceof Uint8Array) return new TextEncoder().encode(json);
      const { errors, valid } = (validator ??= validatorOf(source))(JSON.parse(json));
      if (valid) return new TextEncoder().encode(json);
      // The deepest error names the field.
      const { error, instanceLocation, keyword } = errors.reduce((a, b) =>
        b.instanceLocation.length > a.instanceLocation.length ||
          (b.instanceLocation === a.instanceLocation && b.keyword !== "false")
          ? b
          : a
      );
      const reason = keyword === "false" ? "the schema doesn't allow this field" : error;
      throw new Error(
        `$${instanceLocation.slice(1).replaceAll("/", ".")}: ${reason}`,
      );
    },
  };
}

function validatorOf({ references, text }: SchemaSource): Validator {
  const schema = parseSchema(text);
  const draft = /2019-09|2020-12|(?<=draft-0)4/.exec(schema.$schema ?? "")?.[0] ?? "7";
  const lookup = dereference(schema);
  const urls = new Map<string, string>();
  const add = (each: object) => {
    for (const [url, found] of Object.entries(dereference(each))) lookup[url] ??= found;
  };
  for (const { name, text } of references) {
    const $id = URL.parse(name, schema.__absolute_uri__)?.href ?? name;
    const named = { ...parseSchema(text), $id };
    add(named);
    urls.set(name, named.__absolute_uri__!);
  }
  // A reference also keeps its own `$id`.
  for (const own of references.map(({ text }) => parseSchema(text))) {
    if (own.$id ?? own.id) add(own);
  }
  // A registry matches the text of a `$ref` with the names, whatever the base URL is.
  for (const each of Object.values(lookup)) {
    if (typeof each === "boolean" || typeof each.$ref !== "string") continue;
    const [name, pointer] = each.$ref.split("#");
    const found = lookup[`${urls.get(name!)}${pointer ? `#${pointer}` : ""}`];
    if (found !== undefined) lookup[each.__absolute_ref__!] ??= found;
  }
  return (json) => validate(json, schema, draft as SchemaDraft, lookup);
}

/** The library compiles patterns with the flag `u`, which refuses what other validators accept. */
function parseSchema(text: string): Schema {
  return JSON.parse(text, (name, value) => {
    if (name === "pattern" && typeof value === "string") return strictPattern(value);
    if (name !== "patternProperties" || typeof value !== "object" || value === null) return value;
    return Object.fromEntries(
      Object.entries(value).map(([key, each]) => [strictPattern(key), each]),
    );
  });
}

/** Rewrites needless escapes, a hyphen after a class such as `\w`, and a leading `(?i)`. */
function strictPattern(pattern: string): string {
  return pattern.replace(
    /(\\[wds])-|\\([ -/:-@[-`{-~])/gi,
    (_, kind = "", char = "-") => `${kind}\\x${char.charCodeAt(0).toString(16)}`,
  ).replace(/^\(\?i\)(.*)$/s, "(?i:$1)");
}
