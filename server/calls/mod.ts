/**
 * How a part of a node offers calls to clients. The part has one *call table* (`table.ts`), with a
 * row for each call: its ACL, its cost, its audit line and its availability. `broker/` joins the
 * tables, and `auth/` applies them. A method without a row can't be reached by a client.
 *
 * Uses `quotas/`.
 *
 * @module
 */

export * from "./acls.ts";
export * from "./audit_text.ts";
export * from "./costs.ts";
export * from "./table.ts";
