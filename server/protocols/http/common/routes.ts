/**
 * Defines HTTP routes. A route has a specification, which validates its requests and generates
 * `/openapi.json`, and a handler, which translates the request to broker calls.
 *
 * @module
 */

import { OpenAPIHono, type RouteConfig, z } from "@hono/zod-openapi";
import type { Context, HonoRequest } from "hono";
import type { Access } from "../../../auth/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { BufferedResponse } from "./exchange.ts";
import type { HttpSession } from "./http_session.ts";
import type { LargeValueSink } from "./message_json.ts";
import type { HttpDeps } from "./http_deps.ts";
import { invalidRequest, Problem, PROBLEM_TYPE } from "./problems.ts";
import { BYTES_TYPE, JSON_TYPE } from "./request_body.ts";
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
  /** The headers of a successful response, in lower case. A handler may add some. */
  readonly responseHeaders: Record<string, string>;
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

type UntypedInput = { out: Record<"json", never> };

type InputOf<Spec extends RouteSpec> = {
  readonly [Part in "params" | "query" | "headers" | "json"]: z.output<Spec[Part]>;
};

/** A handler returns the value of a JSON response, bytes, or a `Response` with a stream. */
type ResultOf<Spec> = Spec extends JsonContent<infer Schema> ? z.output<Schema>
  : Spec extends { status: 204 } ? unknown
  : Uint8Array | Response;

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
  const respond = async (context: Context<AppEnv>, deps: HttpDeps): Promise<Response> => {
    const call = callOf(context, { deps, spec });
    const result = await handle(call as RouteCall & InputOf<Spec>);
    if (result instanceof Response) return result;
    const headers = call.responseHeaders;
    const isBytes = result instanceof Uint8Array;
    if (status !== 204) headers["content-type"] = isBytes ? BYTES_TYPE : JSON_TYPE;
    // A trailing newline makes the output readable in a terminal.
    const content = isBytes
      ? result
      : Buffer.from(status === 204 ? "" : `${JSON.stringify(result)}\n`);
    return new BufferedResponse(content, { headers, status }).asResponse();
  };
  return (app, { deps, tag }) => {
    app.openAPIRegistry.registerPath({ tags: [tag], ...config });
    // Hono validates only the body. Its validators are asynchronous, which is slower.
    const served = { ...config, hide: true, request: { ...body && { body } } };
    app.openapi<RouteConfig>(served, (context: Context<AppEnv>) => respond(context, deps));
  };
}

function callOf(
  context: Context<AppEnv, string, UntypedInput>,
  { deps, spec }: { deps: HttpDeps; spec: RouteSpec },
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
    responseHeaders: {},
    query: spec.query && validate(spec.query, queryOf(req)),
    params: spec.params && validate(spec.params, req.param()),
    headers: spec.headers && validate(spec.headers, headersOf(req, spec.headers)),
    json: req.valid("json"),
    get closed() {
      return req.raw.signal;
    },
  };
}

/** A repeated parameter is an array. */
function queryOf(request: HonoRequest): Record<string, unknown> {
  const query: Record<string, string | string[] | undefined> = request.queries();
  for (const name in query) if (query[name]!.length === 1) query[name] = query[name]![0]!;
  return query;
}

function headersOf(request: HonoRequest, { shape }: z.ZodObject): Record<string, unknown> {
  return Object.fromEntries(Object.keys(shape).map((name) => [name, request.header(name)]));
}

/** @throws {HttpError} */
function validate<T>(schema: z.ZodType<T>, input: unknown): T {
  const result = schema.safeParse(input);
  if (result.success) return result.data;
  throw errorOfIssues(result.error);
}

function errorOfIssues({ issues }: z.ZodError): Error {
  return invalidRequest([...new Set(issues.map(issueText))].join("; "));
}

/** Creates an application without routes. */
export function newApp(): App {
  return new OpenAPIHono<AppEnv>({
    defaultHook: (result) => {
      if (!result.success) throw errorOfIssues(result.error);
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
