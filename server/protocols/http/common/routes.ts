/**
 * Defines HTTP routes. A route has a specification, which validates its requests and generates
 * `/openapi.json`, and a handler, which translates the request to broker calls.
 *
 * @module
 */

import { OpenAPIHono, type RouteConfig, z } from "@hono/zod-openapi";
import type { Context, HonoRequest } from "hono";
import { RegExpRouter } from "hono/router/reg-exp-router";
import { repeatedNameIn, type Scheduler } from "../../../../world/mod.ts";
import type { Access } from "../../../auth/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { BufferedResponse, type RouteRequest } from "./exchange.ts";
import type { HttpSession } from "./http_session.ts";
import type { LargeValueSink } from "./message_json.ts";
import type { TimeSpanCache } from "../../../features/search/time_spans.ts";
import type { HttpDeps } from "./http_deps.ts";
import { decodeName, freeNameOf, NameEncoding } from "./path_names.ts";
import { HttpError, invalidRequest, Problem, PROBLEM_TYPE } from "./problems.ts";
import { BYTES_TYPE, JSON_TYPE, mediaTypeOf } from "./request_body.ts";
import { UNSTABLE } from "./schemas.ts";
import { hasJsonBody } from "./json_limit.ts";

/** The large values of a response, with their total size in bytes. */
type LargeValueStore = LargeValueSink & { readonly sizeBytes: number };

/** The context of a handler. */
export interface AppEnv {
  Bindings: {
    session: HttpSession;
    largeValues: LargeValueStore;
    timeSpans: TimeSpanCache;
  };
  /** The authenticated client. */
  Variables: { access: Access };
}

/** The application or a sub-application. */
export type App = OpenAPIHono<AppEnv>;

/** Hono's context, with only the members of the request that work. */
export type RouteContext = Omit<Context<AppEnv>, "req"> & { readonly req: RouteRequest };

/** The context of one request, which a handler receives along with the validated input. */
export interface RouteCall {
  readonly context: RouteContext;
  readonly deps: HttpDeps;
  readonly session: HttpSession;
  readonly largeValues: LargeValueStore;
  readonly access: Omit<Access, "broker">;
  /** The broker, which checks the client's ACLs and reserves memory for large messages. */
  readonly broker: Broker;
  /** Aborts when the response is sent or the client disconnects. It is costly to create. */
  readonly closed: AbortSignal;
  /** Each of these ends a long poll. ⛔ They outlive the request, so remove your listeners. */
  readonly stopSignals: readonly AbortSignal[];
  /** The headers of a successful response, in lower case. A handler may add some. */
  readonly responseHeaders: Record<string, string>;
}

/** The documentation and the schemas of a route. */
interface RouteSpec {
  /** The `operationId`, after which code generators name their function, such as `acquireJobs`. */
  readonly id: string;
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

type InputOf<Spec extends RouteSpec> = {
  readonly [Part in "params" | "query" | "headers" | "json"]: z.output<Spec[Part]>;
};

/** A handler returns the value of a JSON response, bytes, or a `Response` with a stream. */
type ResultOf<Spec> = Spec extends JsonContent<infer Schema> ? z.output<Schema> | Uint8Array
  : Spec extends { status: 204 } ? unknown
  : Uint8Array | Response | BufferedResponse;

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
  const input = inputSchemasOf(spec);
  const {
    id,
    summary,
    description,
    isUnstable,
    json,
    response: { status, ...response },
    ...request
  } = {
    ...spec,
    ...input.query && { query: input.query },
    ...input.headers && { headers: input.headers },
  };
  const body = json ? { required: true, ...contentOf(json) } : spec.body;
  const config = {
    method: method.toLowerCase() as RouteConfig["method"],
    path,
    operationId: id,
    summary,
    ...description && { description },
    ...isUnstable && UNSTABLE,
    request: { ...request, ...body && { body } },
    responses: { [status]: response, ...PROBLEMS },
  };
  const jsonSchema = (body as Partial<JsonContent<z.ZodType>>)?.content?.[JSON_TYPE]?.schema;
  const unchecked = method === "GET"
    ? []
    : ["If-Match", "If-None-Match"].filter((name) => !input.headers?.shape[name.toLowerCase()]);
  const isOnlyJson = Object.keys(body?.content ?? {}).length === 1;
  const respond = async (context: Context<AppEnv>, deps: HttpDeps): Promise<Response> => {
    const call = new ValidatedCall(context, { deps, input });
    if (jsonSchema) {
      call.json = await readJson(context, { jsonSchema, isOnlyJson, isRequired: !!json });
    }
    for (const name of unchecked) {
      if (context.req.header(name) === undefined) continue;
      throw invalidRequest(`this route can't check ${name}: send the request without it`);
    }
    const result = await handle(call as RouteCall as RouteCall & InputOf<Spec>);
    if (result instanceof Response) return result;
    if (result instanceof BufferedResponse) return result.asResponse();
    const headers = call.responseHeaders;
    const isBytes = result instanceof Uint8Array;
    if (status !== 204) headers["content-type"] ??= isBytes ? BYTES_TYPE : JSON_TYPE;
    // A trailing newline makes the output readable in a terminal.
    const content = isBytes
      ? result
      : Buffer.from(status === 204 ? "" : `${JSON.stringify(result)}\n`);
    return new BufferedResponse(content, { headers, status }).asResponse();
  };
  return (app, { deps, tag }) => {
    app.openAPIRegistry.registerPath({ tags: [tag], ...config });
    // Omit Hono's validators. Each is a middleware, which costs several promises.
    const served = { ...config, hide: true, request: {} };
    app.openapi<RouteConfig>(served, (context: Context<AppEnv>) => respond(context, deps));
  };
}

/** The schemas of a request's head. */
interface InputSchemas {
  readonly params: z.ZodObject | undefined;
  readonly query: z.ZodObject | undefined;
  readonly headers: z.ZodObject | undefined;
  /** The path parameter that may arrive in base64url. The handler receives it as text. */
  readonly freeName?: string;
}

/** Adds `encoding` to a route with a free name, unless the route decodes that name by itself. */
function inputSchemasOf({ headers, params, query }: RouteSpec): InputSchemas {
  const freeName = freeNameOf(params);
  if (freeName === undefined || query?.shape.encoding) return { params, query, headers };
  const encoding = NameEncoding.describe(`Encoding of \`${freeName}\` in the path`);
  return { params, query: (query ?? z.object()).extend({ encoding }), headers, freeName };
}

/** A class, because V8 makes an object literal with getters a slow dictionary. */
class ValidatedCall implements RouteCall {
  readonly context: RouteContext;
  readonly deps: HttpDeps;
  readonly session: HttpSession;
  readonly largeValues: LargeValueStore;
  readonly access: Access;
  readonly broker: Broker;
  readonly responseHeaders: Record<string, string> = {};
  readonly query: unknown;
  readonly params: unknown;
  readonly headers: unknown;
  json: unknown;

  constructor(context: Context<AppEnv>, { deps, input }: { deps: HttpDeps; input: InputSchemas }) {
    const { env: { largeValues, session }, req } = context;
    this.context = context;
    this.deps = deps;
    this.session = session;
    this.largeValues = largeValues;
    this.access = context.get("access");
    this.broker = session.memoryGate.broker(this.access.broker());
    this.query = queryOf(req, input.query);
    this.params = input.params && validate(input.params, paramsOf(req, input));
    this.headers = input.headers && validate(input.headers, headersOf(req, input.headers));
  }

  get closed(): AbortSignal {
    return this.context.req.raw.signal;
  }

  get stopSignals(): readonly AbortSignal[] {
    return [this.session.client.connection.closed, this.session.finishing];
  }
}

/**
 * Validates the query. A repeated parameter is an array. An unknown one is an error, because
 * ignoring a misspelled `dryRun` would change what the request does.
 *
 * @throws {HttpError}
 */
export function queryOf(request: HonoRequest, schema?: z.ZodObject): unknown {
  const query: Record<string, string | string[] | undefined> = request.queries();
  const shape = schema?.shape ?? {};
  const unknown: string[] = [];
  for (const name in query) {
    if (!Object.hasOwn(shape, name)) unknown.push(name);
    else if (query[name]!.length === 1) query[name] = query[name]![0]!;
  }
  if (unknown.length === 0) return schema && validate(schema, query);
  const known = Object.keys(shape).join(", ");
  // `encoding` only says how to read the path, so it is no alternative to another parameter.
  const none = `this route takes no parameters${known && ` except ${known}`}`;
  const hint = known === "" || known === "encoding" ? none : `use ${known}`;
  throw invalidRequest(`unknown query parameter ${unknown.join(", ")}: ${hint}`);
}

/** Returns `undefined` for an allowed body of another type. @throws {HttpError} */
async function readJson(
  { env, req: request }: Context<AppEnv>,
  { isOnlyJson, isRequired, jsonSchema }: {
    isOnlyJson: boolean;
    isRequired: boolean;
    jsonSchema: z.ZodType;
  },
): Promise<unknown> {
  const type = mediaTypeOf(request.header("content-type"));
  if (hasJsonBody(request)) {
    const text = await request.raw.text();
    if (text === "" && !isRequired) return undefined;
    const scheduler = text.length > SLICED_CHARS_MIN ? env.session.client.clock.scheduler : null;
    if (scheduler?.isTimeUp) await scheduler.next("request");
    const json = parseJson(text);
    if (scheduler?.isTimeUp) await scheduler.next("request");
    // A message's value is stored as it is written.
    const repeated = repeatedNameIn(text, "value");
    if (repeated !== null) throw invalidRequest(`the field ${repeated} occurs twice: keep one`);
    return scheduler
      ? await validateInSlices(jsonSchema, json, scheduler)
      : validate(jsonSchema, json);
  }
  // The body of a message is parsed by its route.
  if (!isRequired && !isOnlyJson) return undefined;
  if ((type === "" || !isRequired) && (await request.arrayBuffer()).byteLength === 0) {
    return validate(jsonSchema, {});
  }
  throw new HttpError(415, "invalidRequest", `expected Content-Type: ${JSON_TYPE}`);
}

/** A longer body is processed over several event loop turns. */
const SLICED_CHARS_MIN = 16 * 1024;
const SLICE_MESSAGES = 90;

/** Validates a body. If it is a list, or has one as `messages`, other work runs in between. */
async function validateInSlices(
  schema: z.ZodType,
  json: unknown,
  scheduler: Scheduler,
): Promise<unknown> {
  const listOf = (body: unknown) =>
    Array.isArray(body) ? body : (body as { messages?: unknown[] } | null)?.messages;
  const list = listOf(json);
  if (!Array.isArray(list) || list.length === 0) return validate(schema, json);
  let result: unknown;
  for (let first = 0; first < list.length; first += SLICE_MESSAGES) {
    if (scheduler.isTimeUp) await scheduler.next("request");
    const messages = list.slice(first, first + SLICE_MESSAGES);
    const valid = validate(schema, list === json ? messages : { ...json!, messages }, first);
    if (first === 0) result = valid;
    else listOf(result)!.push(...listOf(valid)!);
  }
  return result;
}

/** Number of characters before an unexpected one that V8 quotes. */
const QUOTED_BEFORE_CHARS = 10;

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    // ⛔ The parser's message quotes the body, which may have a password.
    const { message } = error as SyntaxError;
    const [, before, quoted] = /^Unexpected token .*?, (\.{3})?"(.*)"/s.exec(message) ?? [];
    const position = quoted === undefined
      ? /at position (\d+)/.exec(message)?.[1] ?? text.length
      : text.indexOf(quoted) + (before ? QUOTED_BEFORE_CHARS : 0);
    throw invalidRequest(`Malformed JSON in request body, near position ${position}`);
  }
}

/** Returns the path parameters, with the free name decoded. @throws {HttpError} */
function paramsOf(request: HonoRequest, { freeName }: InputSchemas): Record<string, string> {
  const params: Record<string, string> = request.param();
  if (freeName === undefined || request.query("encoding") !== "base64url") return params;
  return { ...params, [freeName]: decodeName(freeName, params[freeName]!) };
}

function headersOf(request: HonoRequest, { shape }: z.ZodObject): Record<string, unknown> {
  return Object.fromEntries(Object.keys(shape).map((name) => [name, request.header(name)]));
}

/** Finds the index of a message in the paths of {@link issueText}. */
const LIST_INDEX = /(?<=(?:^|; |, or )(?:messages\.)?)\d+(?=[.:])/g;

/**
 * @param first The index in the request of the first item of the input's list.
 * @throws {HttpError}
 */
function validate<T>(schema: z.ZodType<T>, input: unknown, first = 0): T {
  const result = schema.safeParse(input);
  if (result.success) return result.data;
  const text = [...new Set(result.error.issues.map(issueText))].join("; ");
  throw invalidRequest(text.replace(LIST_INDEX, (index) => `${first + Number(index)}`));
}

/** Creates an application without routes. Its router is fast, but refuses ambiguous paths. */
export function newApp(): App {
  return new OpenAPIHono<AppEnv>({ router: new RegExpRouter() });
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
