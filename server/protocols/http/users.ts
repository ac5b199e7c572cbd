/**
 * Routes for users and their ACLs.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import {
  type AclBinding as GrantedAcl,
  OPERATIONS,
  RESOURCES,
  type UserReport,
} from "../../common/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { HttpError } from "./problems.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import { changeOf, count, only, page, pageOf, PageQuery } from "./schemas.ts";

/** An ACL: one operation that is allowed on a resource pattern. */
export const AclBinding = only({
  operation: z.enum(OPERATIONS),
  resource: z.enum(RESOURCES),
  name: z.string().max(1000).describe(
    "A resource name, a prefix such as `logs*`, or `*` for all. Empty for the cluster",
  ),
}).openapi("AclBinding");
export type AclBinding = z.infer<typeof AclBinding>;

/** A user's quotas. null means unlimited, or a fair share of the cluster's free capacity. */
export const Quota = only({
  inBytesPerSecond: count.nullable(),
  outBytesPerSecond: count.nullable(),
  connections: count.nullable(),
  partitions: count.nullable().default(null).describe("Total over the topics the user creates"),
  groupBytes: count.nullable().default(null)
    .describe("Memory for the user's consumer groups and their offsets, in bytes"),
}).openapi("Quota");
export type Quota = z.infer<typeof Quota>;

/** A user. */
export const User = z.object({
  name: z.string(),
  canLogIn: z.boolean().describe("Whether the user has a password"),
  quota: Quota,
  acls: z.array(AclBinding),
}).openapi("User");
export type User = z.infer<typeof User>;

/** A page of users. */
export const UserPage = z.object({ users: z.array(User), ...page })
  .openapi("UserPage");
export type UserPage = z.infer<typeof UserPage>;

/** A partial update of a user. */
const UserChange = changeOf({
  password: z.string().min(1).max(1000).optional(),
  quota: Quota.optional(),
}).openapi("UserChange");

/** ACLs to grant and revoke. */
const AclChange = changeOf({
  add: z.array(AclBinding).max(1000).optional(),
  remove: z.array(AclBinding).max(1000).optional(),
}).openapi("AclChange");

/** The user's path parameter. */
const UserPath = z.object({
  name: z.string().min(1).max(255).openapi({ example: "alice" }),
});

const tags = ["Users"];
const path = "/v1/users/{name}";

const listUsers = createRoute({
  tags,
  method: "get",
  path: "/v1/users",
  summary: "List users by name",
  description: "`anonymous` represents all unauthenticated clients.",
  request: { query: PageQuery },
  responses: { 200: jsonOf(UserPage, "A page"), ...PROBLEMS },
});

const getUser = createRoute({
  tags,
  method: "get",
  path,
  summary: "Describe a user",
  request: { params: UserPath },
  responses: { 200: jsonOf(User, "The user"), ...PROBLEMS },
});

const putUser = createRoute({
  tags,
  method: "put",
  path,
  summary: "Create or update a user",
  description: "Omitted fields are unchanged. A new password logs the user out. " +
    "With `If-None-Match: *`, the request fails if the user exists.",
  request: {
    params: UserPath,
    headers: z.object({ "if-none-match": z.literal("*").optional() }),
    body: { required: true, ...contentOf(UserChange) },
  },
  responses: { 200: jsonOf(User, "The user"), ...PROBLEMS },
});

const deleteUser = createRoute({
  tags,
  method: "delete",
  path,
  summary: "Delete a user and its ACLs",
  request: { params: UserPath },
  responses: { 204: { description: "The user was deleted and logged out" }, ...PROBLEMS },
});

const alterAcls = createRoute({
  tags,
  method: "post",
  path: `${path}/acls`,
  summary: "Grant and revoke ACLs",
  request: { params: UserPath, body: { required: true, ...contentOf(AclChange) } },
  responses: { 200: jsonOf(User, "The user"), ...PROBLEMS },
});

/** Creates the user routes. */
export function userRoutes(): App {
  const app = newApp();
  app.openapi(listUsers, async (context) => {
    const reports = await context.var.access.broker().users.list();
    const page = pageOf(reports, ({ name }) => name, context.req.valid("query"));
    return context.json({ ...page.paging, users: page.items.map(userOf) }, 200);
  });
  app.openapi(getUser, async (context) => {
    const { name } = context.req.valid("param");
    return context.json(await findUser(context.var.access.broker(), name), 200);
  });
  app.openapi(putUser, async (context) => {
    const { name } = context.req.valid("param");
    const { password, quota } = context.req.valid("json");
    const broker = context.var.access.broker();
    const change = { ...(password && { password }), ...(quota && { quota }) };
    const mustBeNew = context.req.valid("header")["if-none-match"] !== undefined;
    return context.json(userOf(await broker.users.put(name, change, { mustBeNew })), 200);
  });
  app.openapi(deleteUser, async (context) => {
    const { name } = context.req.valid("param");
    const broker = context.var.access.broker();
    await findUser(broker, name);
    await broker.users.remove(name);
    return context.body(null, 204);
  });
  app.openapi(alterAcls, async (context) => {
    const { name } = context.req.valid("param");
    const broker = context.var.access.broker();
    const { add = [], remove = [] } = context.req.valid("json");
    const change = { add: add.map(aclEntryOf), remove: remove.map(aclEntryOf) };
    return context.json(userOf(await broker.users.alterAcls(name, change)), 200);
  });
  return app;
}

async function findUser(broker: Broker, name: string): Promise<User> {
  const report = (await broker.users.list()).find((user) => user.name === name);
  if (report === undefined) throw new HttpError(404, "unknownUser", `user ${name} not found`);
  return userOf(report);
}

function userOf({ credentials, name, quota, acls }: UserReport): User {
  return { name, canLogIn: credentials.length > 0, quota, acls: acls.map(aclJson) };
}

/** Converts an ACL to JSON, in which a prefix is written as `logs*`. */
export function aclJson({ isPrefix, name, operation, resource }: GrantedAcl): AclBinding {
  return { operation, resource, name: isPrefix ? `${name}*` : name };
}

function aclEntryOf({ name, operation, resource }: AclBinding): GrantedAcl {
  const isPrefix = name.endsWith("*");
  return { operation, resource, name: isPrefix ? name.slice(0, -1) : name, isPrefix };
}
