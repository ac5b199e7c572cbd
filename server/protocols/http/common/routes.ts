/**
 * Defines HTTP routes. A route has a specification, which validates its requests and generates `/openapi.json`, and a
 * handler, which translates the request to broker calls.
 *
 * @module
 */

import { OpenAPIHono, type RouteConfig, z } from "@hono/zod-openapi";
import type { Context } from "hono";
import type { Access } from "../../../auth/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import type { HttpSession } from "./http_session.ts";
import type { LargeValueSink } from "./message_json.ts";
import type { HttpDeps } from "./http_deps.ts";
import { invalidRequest, Problem, PROBLEM_TYPE, problemOf, problemResponse } from "./problems.ts";
import { BYTES_TYPE } from "./request_body.ts";
import { UNSTABLE } from "./schemas.ts";

/** The context of a handler. */
export interface AppEnv {
  Bindings: { session: HttpSession; largeValues: LargeValueSink };
  /** The authenticated client. */
  Variables: { access: Access };
}

/** The application or a sub-application. */
export type App = OpenAPIHono<AppEnv>;

/** The context of one request, which a handler receives along with the validated input. */
export interface RouteCall {
  readonly context: Context<AppEnv>;
  readonly deps: HttpDeps;
  readonly session: HttpSession;
  readonly largeValues: LargeValueSink;
  readonly access: Access;
  /** The broker, which checks the client's ACLs. */
  readonly broker: Broker;
  /** Aborts when the response is sent or the client disconnects. */
  readonly closed: AbortSignal;
}

/** The documentation and the schemas of a route. */
interface RouteSpec {
  readonly summary: string;
  readonly description?: string;
  /** See {@link UNSTABLE}. */
  readonly isUnstable?: boolean;
  readonly params?: z.ZodObject;
  readonly query?: z.ZodObject;
  readonly headers?: z.ZodObject;
  /** A required JSON body. Use `body` for other media types. */
  readonly json?: z.ZodType;
  readonly body?: NonNullable<NonNullable<RouteConfig["request"]>["body"]>;
  /** The successful response. Other fields are those of an OpenAPI response. */
  readonly response: { status: 200 | 201 | 202 | 204; description: string };
}

type UntypedInput = { out: Record<"param" | "query" | "header" | "json", never> };

type InputOf<Spec extends RouteSpec> = {
  readonly [Part in "params" | "query" | "headers" | "json"]: z.output<Spec[Part]>;
};

/** A handler returns the value of a JSON response, and a `Response` for other media types. */
type ResultOf<Spec> = Spec extends JsonContent<infer Schema> ? z.output<Schema>
  : Spec extends { status: 204 } ? unknown
  : Response;

/** Registers a route in the application. `tag` is its section in the OpenAPI document. */
export type Route = (app: App, options: { deps: HttpDeps; tag: string }) => void;

/** Defines a route. `endpoint` is the method and the path, such as `GET /v1/topics/{topic}`. */
export function route<Spec extends RouteSpec>(
  endpoint: `${Uppercase<RouteConfig["method"]>} /${string}`,
  spec: Spec,
  handle: (
    call: RouteCall & InputOf<Spec>,
  ) => ResultOf<Spec["response"]> | Promise<ResultOf<Spec["response"]>>,
): Route {
  const [method, path] = endpoint.split(" ") as [string, string];
  const { summary, description, isUnstable, json, response: { status, ...response }, ...request } =
    spec;
  const body = json ? { required: true, ...contentOf(json) } : spec.body;
  const config = {
    method: method.toLowerCase() as RouteConfig["method"],
    path,
    summary,
    ...description && { description },
    ...isUnstable && UNSTABLE,
    request: { ...request, ...body && { body } },
    responses: { [status]: response, ...PROBLEMS },
  };
  return (app, { deps, tag }) =>
    app.openapi<RouteConfig>({ tags: [tag], ...config }, async (context: Context<AppEnv>) => {
      const result = await handle(callOf(context, deps) as RouteCall & InputOf<Spec>);
      if (status === 204) return context.body(null, status);
      return result instanceof Response ? result : context.json(result, status);
    });
}

function callOf(
  context: Context<AppEnv, string, UntypedInput>,
  deps: HttpDeps,
): RouteCall & InputOf<RouteSpec> {
  const { env: { largeValues, session }, req } = context;
  const access = context.get("access");
  return {
    context,
    deps,
    session,
    largeValues,
    access,
    broker: access.broker(),
    closed: req.raw.signal,
    params: req.valid("param"),
    query: req.valid("query"),
    headers: req.valid("header"),
    json: req.valid("json"),
  };
}

/** Creates an application without routes. */
export function newApp(): App {
  return new OpenAPIHono<AppEnv>({
    defaultHook: (result, context) => {
      if (result.success) return;
      const detail = [...new Set(result.error.issues.map(issueText))].join("; ");
      const error = invalidRequest(detail);
      recordError(error, context);
      return problemResponse(error);
    },
  });
}

/** Shows an error in the list of clients. */
export function recordError(error: unknown, { env }: Context<AppEnv>): void {
  const { code, detail, status } = problemOf(error);
  // These are answers, and would hide the client's last real error.
  if (code !== "unknownKey" && code !== "topicExists") {
    env.session.client.connection.meter.onError(`${status}: ${detail}`);
  }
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
  const closest = forms.some((form) => !isOtherType(form))
    ? forms.filter((form) => !isOtherType(form))
    : forms;
  const issuesMin = Math.min(...closest.map(({ length }) => length));
  const texts = closest.filter(({ length }) => length === issuesMin)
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

/** A JSON body. */
export interface JsonContent<Schema> {
  content: { "application/json": { schema: Schema } };
}

/** Describes a JSON body. */
export function contentOf<Schema>(schema: Schema): JsonContent<Schema> {
  return { content: { "application/json": { schema } } };
}

/** Describes a JSON response. */
export function jsonOf<Schema>(
  schema: Schema,
  description: string,
  status: 200 | 201 | 202 = 200,
): JsonContent<Schema> & { description: string; status: typeof status } {
  return { status, description, ...contentOf(schema) };
}

/** Describes a response without a body. */
export function noContent(description: string): { description: string; status: 204 } {
  return { status: 204, description };
}

/** The content of a binary request or response. */
export const BINARY_CONTENT = {
  [BYTES_TYPE]: { schema: { type: "string", format: "binary" } },
} as const;

/** The error response of every route. */
export const PROBLEMS = {
  default: { description: "Problem details", content: { [PROBLEM_TYPE]: { schema: Problem } } },
} as const;
