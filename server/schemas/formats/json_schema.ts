/**
 * JSON Schema. The payload is the JSON itself, so only encoding needs the schema. The library fetches no URL.
 *
 * @module
 */

import { type SchemaDraft, Validator } from "@cfworker/json-schema";
import type { Codec, SchemaSource } from "./types.ts";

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
    encode: (json) => {
      const { errors, valid } = (validator ??= validatorOf(source)).validate(JSON.parse(json));
      if (valid) return new TextEncoder().encode(json);
      // The deepest error names the field.
      const { error, instanceLocation, keyword } = errors.reduce((a, b) =>
        b.instanceLocation.length > a.instanceLocation.length ||
          (b.instanceLocation === a.instanceLocation && b.keyword !== "false")
          ? b
          : a
      );
      throw new Error(
        `$${instanceLocation.slice(1).replaceAll("/", ".")}: ${
          keyword === "false" ? "the schema doesn't allow this field" : error
        }`,
      );
    },
  };
}

function validatorOf({ references, text }: SchemaSource): Validator {
  const schema = JSON.parse(text);
  const draft = /2019-09|2020-12|(?<=draft-0)4/.exec(schema.$schema ?? "")?.[0] ?? "7";
  const validator = new Validator(schema, draft as SchemaDraft);
  for (const { name, text } of references) {
    validator.addSchema(JSON.parse(text), URL.parse(name, schema.$id ?? schema.id)?.href ?? name);
  }
  return validator;
}
