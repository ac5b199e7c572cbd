/**
 * Reads the OpenAPI document, and renders its list of routes.
 *
 * @module
 */

import { makeApp, openApiOf } from "../../server/protocols/http/app.ts";
import { blocks, code, table } from "./markdown.ts";

/** An endpoint or field that may be marked as unstable. */
interface Stability {
  "x-unstable"?: boolean;
}

/** The subset of JSON Schema that the document uses. */
export interface Schema extends Stability {
  $ref?: string;
  type?: string | string[];
  enum?: unknown[];
  items?: Schema;
  properties?: Record<string, Schema>;
  additionalProperties?: Schema | boolean;
  allOf?: Schema[];
  anyOf?: Schema[];
  oneOf?: Schema[];
}

interface Body {
  content?: Record<string, { schema?: Schema }>;
}

interface Operation extends Stability {
  tags: [string];
  summary: string;
  parameters?: { name: string; in: string; required?: boolean; schema: Schema }[];
  requestBody?: Body;
  responses: Record<string, Body>;
}

interface OpenApi {
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Record<string, Schema> };
}

/** Lists the stable routes, in one table for each tag. */
export function routeTables(): string {
  const routes = Object.entries(openApiDocument().paths).flatMap(([path, methods]) =>
    Object.entries(methods).filter(([, operation]) => !operation["x-unstable"])
      .map(([method, { summary, tags }]) => ({
        tag: tags[0],
        row: [code(`${method.toUpperCase()} ${path}`), summary],
      }))
  );
  const tables = [...Map.groupBy(routes, ({ tag }) => tag)].map(([tag, group]) =>
    blocks(`### ${tag}`, table(["Request", "Purpose"], group.map(({ row }) => row)))
  );
  return blocks(...tables);
}

/** Returns the OpenAPI document of the HTTP API. */
export function openApiDocument(): OpenApi {
  // No request is served, so the routes need no node.
  const app = makeApp({ loadConsole: null } as Parameters<typeof makeApp>[0]);
  return JSON.parse(JSON.stringify(openApiOf(app)));
}
