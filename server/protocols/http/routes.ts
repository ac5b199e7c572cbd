/**
 * What all routes share: their context, how they describe responses, and what happens to an invalid request.
 *
 * @module
 */

import { OpenAPIHono, z } from "@hono/zod-openapi";
import type { Access } from "../../auth/mod.ts";
import type { HttpSession } from "./http_session.ts";
import type { LongValueSink } from "./message_json.ts";
import { HttpError, Problem, problemResponse } from "./problems.ts";

/** What a handler finds in its context. */
export interface AppEnv {
  Bindings: { session: HttpSession; longValues: LongValueSink };
  /** Who asks. */
  Variables: { access: Access };
}

/** The application, or a part of it. */
export type App = OpenAPIHono<AppEnv>;

/** Makes an application without routes. */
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
    ? "it is missing"
    : issue.code === "invalid_union"
    ? unionText(issue.errors) || message
    : message;
  return path.length === 0 ? text : `${path.join(".")}: ${text}`;
}

/** What is wrong with a value that can have several forms: only of those that it is nearest to. */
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

/** The query's parameters of each request that the API describes, by its method and path. */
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

/** A body in JSON. */
export function contentOf<Schema>(
  schema: Schema,
): { content: { "application/json": { schema: Schema } } } {
  return { content: { "application/json": { schema } } };
}

/** A response in JSON. */
export function jsonOf<Schema>(
  schema: Schema,
  description: string,
): { description: string } & ReturnType<typeof contentOf<Schema>> {
  return { description, ...contentOf(schema) };
}

/** Any route may end with a problem. */
export const PROBLEMS = {
  default: {
    description: "Why it failed",
    content: { "application/problem+json": { schema: Problem } },
  },
} as const;
