/**
 * Renders the endpoints and schemas of the OpenAPI document.
 *
 * @module
 */

import { makeApp, openApiOf } from "../../server/protocols/http/app.ts";
import { blocks, code, sentence, table } from "./markdown.ts";

/** An endpoint or field that may be marked as unstable. */
interface Stability {
  "x-unstable"?: boolean;
}

/** The subset of JSON Schema that the document uses. */
export interface Schema extends Stability {
  $ref?: string;
  type?: string | string[];
  format?: string;
  description?: string;
  default?: unknown;
  enum?: unknown[];
  minimum?: number;
  maximum?: number;
  items?: Schema;
  properties?: Record<string, Schema>;
  required?: string[];
  additionalProperties?: Schema | boolean;
  allOf?: Schema[];
  anyOf?: Schema[];
  oneOf?: Schema[];
}

interface Body {
  description?: string;
  content?: Record<string, { schema?: Schema }>;
}

interface Operation extends Stability {
  tags: [string];
  summary: string;
  description?: string;
  parameters?: { name: string; in: string; required?: boolean; schema: Schema }[];
  requestBody?: Body;
  responses: Record<string, Body>;
}

interface OpenApi {
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Record<string, Schema> };
}

type Endpoint = Operation & { request: string };

/** Returns the sections of http-api.md, by name. */
export function httpSections(): Record<string, string> {
  const { components, paths } = openApiDocument();
  const endpoints = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods)
      .map(([method, operation]) => ({ ...operation, request: `${method.toUpperCase()} ${path}` }))
  );
  const byTag = [...Map.groupBy(endpoints, ({ tags }) => tags[0])];
  const schemas = Object.entries(components.schemas).sort(([a], [b]) => a < b ? -1 : 1);
  return {
    "http-endpoints": blocks(...byTag.map(([tag, group]) => tagSection(tag, group))),
    "http-schemas": blocks(
      ...schemas.map(([name, schema]) => blocks(`### ${name}`, schemaText(schema))),
    ),
  };
}

function tagSection(tag: string, endpoints: readonly Endpoint[]): string {
  const rows = endpoints.map((
    each,
  ) => [code(each.request), linkTo(each.summary) + (each["x-unstable"] ? " (unstable)" : "")]);
  return blocks(
    `## ${tag} API`,
    table(["Request", "Purpose"], rows),
    ...endpoints.map(endpointSection),
  );
}

function endpointSection(endpoint: Endpoint): string {
  const { description = "", parameters = [], request, requestBody, responses, summary } = endpoint;
  const rows = parameters.filter((one) => one.in !== "path" || one.schema.enum).map((one) => [
    code(one.name),
    one.in,
    typeOf(one.schema) + (one.required ? ", required" : ""),
    descriptionOf(one.schema),
  ]);
  return blocks(
    `### ${summary}`,
    code(request),
    unstableMark(endpoint),
    sentence(description),
    table(["Parameter", "In", "Type", "Description"], rows),
    requestBody ? bodyText("Request body", requestBody) : "",
    ...Object.entries(responses).filter(([status]) => status !== "default")
      .map(([status, body]) => bodyText(`Response ${status}`, body)),
  );
}

function bodyText(label: string, { content = {}, description = "" }: Body): string {
  const json = content["application/json"]?.schema;
  const types = Object.keys(content).map((type) =>
    type === "application/json" && json ? typeOf(json) : code(type)
  );
  const format = types.length === 0 ? "" : ` (${types.join(" or ")})`;
  const heading = `**${label}**${format}${description && ":"} ${sentence(description)}`;
  return blocks(heading.trim(), json ? fieldTable(json) : "");
}

function schemaText(schema: Schema): string {
  const description = sentence(schema.description ?? "");
  if (schema.allOf) {
    const parts = schema.allOf.map((part) =>
      part.$ref ? `Includes all fields of ${typeOf(part)}.` : schemaText(part)
    );
    return blocks(description, ...parts);
  }
  const variants = schema.anyOf ?? schema.oneOf;
  if (variants?.every(({ properties }) => properties)) {
    const parts = variants.map((part, i) => blocks(`**Variant ${i + 1}**`, schemaText(part)));
    return blocks(description, ...parts);
  }
  return blocks(description, schema.properties ? fieldTable(schema) : `Type: ${typeOf(schema)}.`);
}

function fieldTable(schema: Schema): string {
  return table(["Field", "Type", "Description"], fieldRows(schema, ""));
}

/** Returns one row per field, including the fields of nested objects that have no schema name. */
function fieldRows(schema: Schema, prefix: string): string[][] {
  if (schema.items) return fieldRows(schema.items, `${prefix.replace(/\.$/, "")}[].`);
  return Object.entries(schema.properties ?? {}).flatMap(([name, field]) => [
    [
      code(prefix + name),
      typeOf(field) + (schema.required?.includes(name) ? "" : ", optional"),
      descriptionOf(field),
    ],
    ...fieldRows(field, `${prefix}${name}.`),
  ]);
}

function typeOf(schema: Schema): string {
  if (schema.$ref) return linkTo(schema.$ref.split("/").at(-1)!);
  if (schema.enum) return schema.enum.map((value) => code(`${value}`)).join(" or ");
  if (schema.allOf) return typeOf(schema.allOf[0]!);
  const variants = schema.anyOf ?? schema.oneOf;
  if (variants) {
    const names = variants.map((variant) =>
      variant.properties ? code(`{${Object.keys(variant.properties).join(", ")}}`) : typeOf(variant)
    );
    return [...new Set(names)].join(" or ");
  }
  return [schema.type ?? "any"].flat().map((type) => {
    if (type === "array") return `array of ${typeOf(schema.items ?? {})}`;
    if (type === "object" && typeof schema.additionalProperties === "object") {
      return `map of ${typeOf(schema.additionalProperties)}`;
    }
    return type === "string" ? schema.format ?? type : type;
  }).join(" or ");
}

function descriptionOf(schema: Schema): string {
  const { maximum = Number.MAX_SAFE_INTEGER, minimum = 0 } = schema;
  return [
    unstableMark(schema),
    sentence(schema.description ?? schema.allOf?.at(-1)?.description ?? ""),
    maximum < Number.MAX_SAFE_INTEGER ? `Range: ${minimum} to ${maximum}.` : "",
    schema.default === undefined ? "" : `Default: ${code(JSON.stringify(schema.default))}.`,
  ].filter((part) => part !== "").join(" ");
}

function unstableMark(item: Stability): string {
  return item["x-unstable"] ? "**Unstable.**" : "";
}

function linkTo(heading: string): string {
  return `[${heading}](#${heading.toLowerCase().replace(/[^\w -]/g, "").replaceAll(" ", "-")})`;
}

/** Returns the OpenAPI document of the HTTP API. */
export function openApiDocument(): OpenApi {
  // No request is served, so the routes need no node.
  const app = makeApp({ loadConsole: null } as Parameters<typeof makeApp>[0]);
  return JSON.parse(JSON.stringify(openApiOf(app)));
}
