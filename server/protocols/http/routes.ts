/**
 * Helpers for all routes: the context type, response descriptions, and validation errors.
 *
 * @module
 */

import { OpenAPIHono, z } from "@hono/zod-openapi";
import type { Access } from "../../auth/mod.ts";
import type { HttpSession } from "./http_session.ts";
import type { LargeValueSink } from "./message_json.ts";
import { HttpError, Problem, problemResponse } from "./problems.ts";

/** The context of a handler. */
export interface AppEnv {
  Bindings: { session: HttpSession; largeValues: LargeValueSink };
  /** The authenticated client. */
  Variables: { access: Access };
}

/** The application or a sub-application. */
export type App = OpenAPIHono<AppEnv>;

/** Creates an application without routes. */
export function newApp(): App {
  return new OpenAPIHono<AppEnv>({
    defaultHook: (result) => {
      if (result.success) return;
      const detail = [...new Set(result.error.issues.map(issueText))].join("; ");
      return problemResponse(new HttpError(400, "invalidRequest", detail));
    },
  });
}

function issueText(issue: z.core.$ZodIssue): string {
  const { message, path } = issue;
  const text = message.endsWith(" received undefined")
    ? "required"
    : issue.code === "invalid_union"
    ? unionText(issue.errors) || message
    : message;
  return path.length === 0 ? text : `${path.join(".")}: ${text}`;
}

/** Describes a failed union, using only the alternatives with the fewest errors. */
function unionText(forms: readonly (readonly z.core.$ZodIssue[])[]): string {
  const isOtherType = ([issue]: readonly z.core.$ZodIssue[]) =>
    issue?.code === "invalid_type" && issue.path.length === 0;
  const near = forms.some((form) => !isOtherType(form))
    ? forms.filter((form) => !isOtherType(form))
    : forms;
  const fewest = Math.min(...near.map(({ length }) => length));
  const texts = near.filter(({ length }) => length === fewest)
    .map((issues) => issues.map(issueText).join("; "));
  return [...new Set(texts)].join(", or ");
}

/** Returns the query parameters of each documented route, by method and path. */
export function parametersOf(app: App): ReadonlyMap<string, readonly string[]> {
  const parameters = new Map<string, readonly string[]>();
  for (const definition of app.openAPIRegistry.definitions) {
    if (definition.type !== "route") continue;
    const { method, path, request } = definition.route;
    const names = request?.query instanceof z.ZodObject ? Object.keys(request.query.shape) : [];
    parameters.set(`${method.toUpperCase()} ${path.replaceAll(/{(.+?)}/g, ":$1")}`, names);
  }
  return parameters;
}

/** Describes a JSON body. */
export function contentOf<Schema>(
  schema: Schema,
): { content: { "application/json": { schema: Schema } } } {
  return { content: { "application/json": { schema } } };
}

/** Describes a JSON response. */
export function jsonOf<Schema>(
  schema: Schema,
  description: string,
): { description: string } & ReturnType<typeof contentOf<Schema>> {
  return { description, ...contentOf(schema) };
}

/** The error response of every route. */
export const PROBLEMS = {
  default: {
    description: "Problem details",
    content: { "application/problem+json": { schema: Problem } },
  },
} as const;
