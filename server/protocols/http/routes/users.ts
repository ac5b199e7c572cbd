/**
 * Routes for users and their ACLs.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import {
  type AclBinding as GrantedAcl,
  OPERATIONS,
  RESOURCES,
  type UserReport,
} from "../../../common/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { HttpError } from "../common/problems.ts";
import { jsonOf, noContent, type Route, route } from "../common/routes.ts";
import { changeOf, count, only, page, pageOf, PageQuery } from "../common/schemas.ts";
import { conditionOf, IfMatch, Version } from "../common/versions.ts";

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
  producerByteRate: count.nullable(),
  consumerByteRate: count.nullable(),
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
  hasOldPassword: z.boolean().describe("Whether a rotation keeps the previous password valid"),
  quota: Quota,
  acls: z.array(AclBinding),
  version: Version,
}).openapi("User");
export type User = z.infer<typeof User>;

/** A page of users. */
export const UserPage = z.object({ users: z.array(User), ...page })
  .openapi("UserPage");
export type UserPage = z.infer<typeof UserPage>;

const password = z.string().min(1).max(1000);

/** A partial update of a user. */
const UserChange = changeOf({
  password: password.optional(),
  quota: Quota.optional(),
  addAcls: z.array(AclBinding).max(1000).optional().describe("ACLs to grant to the user"),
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

/** The user routes. */
export const USER_ROUTES: readonly Route[] = [
  route("GET /v1/users", {
    id: "listUsers",
    summary: "List users by name",
    description:
      "The ACLs of `*` apply to all authenticated clients, and those of `anonymous` only to unauthenticated ones.",
    query: PageQuery,
    response: jsonOf(UserPage, "A page"),
  }, async ({ broker, query }) => {
    const { items, paging } = pageOf(await broker.users.list(), ({ name }) => name, query);
    return { ...paging, users: items.map(userOf) };
  }),

  route("GET /v1/users/{name}", {
    id: "describeUser",
    summary: "Describe a user",
    params: UserPath,
    response: jsonOf(User, "The user"),
  }, ({ broker, params }) => findUser(broker, params.name)),

  route("PUT /v1/users/{name}", {
    id: "putUser",
    summary: "Create or update a user",
    description: "Omitted fields are unchanged. A new password logs the user out. " +
      "With `If-None-Match: *`, the request fails if the user exists. " +
      "`addAcls` is a second step. If only that has failed, repeating the request completes it, " +
      "unless the user has other ACLs.",
    params: UserPath,
    headers: IfMatch,
    json: UserChange,
    response: jsonOf(User, "The user"),
  }, async ({ broker, headers, json: { addAcls = [], password, quota }, params }) => {
    const change = {
      ...(password && { password }),
      ...(quota && { quota }),
      addAcls: addAcls.map(aclEntryOf),
    };
    const mustBeNew = headers["if-none-match"] !== undefined;
    return userOf(
      await broker.users.put(params.name, change, { ...conditionOf(headers), mustBeNew }),
    );
  }),

  route(
    "PUT /v1/users/{name}/password-rotation",
    {
      id: "rotatePassword",
      summary: "Set a new password, and keep the old one valid",
      params: UserPath,
      json: only({ password }),
      response: jsonOf(User, "The user"),
    },
    async ({ broker, json, params }) =>
      userOf(await broker.users.rotatePassword(params.name, json.password)),
  ),

  route("DELETE /v1/users/{name}/password-rotation", {
    id: "revokeOldPassword",
    summary: "Revoke the old password",
    description: "Logs out only the clients that authenticated with the old password.",
    params: UserPath,
    response: noContent("Only the new password is valid"),
  }, async ({ broker, params }) => {
    await broker.users.rotatePassword(params.name, null);
  }),

  route("DELETE /v1/users/{name}", {
    id: "deleteUser",
    summary: "Delete a user and its ACLs",
    params: UserPath,
    headers: IfMatch,
    response: noContent("The user was deleted and logged out"),
  }, async ({ broker, headers, params: { name } }) => {
    if (headers["if-match"] === undefined) await findUser(broker, name);
    await broker.users.remove(name, conditionOf(headers));
  }),

  route("POST /v1/users/{name}/acls", {
    id: "alterAcls",
    summary: "Grant and revoke ACLs",
    params: UserPath,
    headers: IfMatch,
    json: AclChange,
    response: jsonOf(User, "The user"),
  }, async ({ broker, headers, json: { add = [], remove = [] }, params }) => {
    const change = { add: add.map(aclEntryOf), remove: remove.map(aclEntryOf) };
    return userOf(await broker.users.alterAcls(params.name, change, conditionOf(headers)));
  }),
];

async function findUser(broker: Broker, name: string): Promise<User> {
  const report = (await broker.users.list()).find((user) => user.name === name);
  if (report === undefined) throw new HttpError(404, "unknownUser", `user ${name} not found`);
  return userOf(report);
}

function userOf({ credentials, hasOldPassword, name, quota, acls, version }: UserReport): User {
  const canLogIn = credentials.length > 0;
  return {
    name,
    canLogIn,
    hasOldPassword,
    quota,
    acls: acls.map(aclJson),
    version,
  };
}

/** Converts an ACL to JSON, in which a prefix is written as `logs*`. */
export function aclJson({ isPrefix, name, operation, resource }: GrantedAcl): AclBinding {
  return { operation, resource, name: isPrefix ? `${name}*` : name };
}

function aclEntryOf({ name, operation, resource }: AclBinding): GrantedAcl {
  const isPrefix = name.endsWith("*");
  return { operation, resource, name: isPrefix ? name.slice(0, -1) : name, isPrefix };
}
