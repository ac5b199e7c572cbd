/**
 * User pages: the user list, passwords and ACLs.
 *
 * @module
 */

export * from "./user_page.tsx";
export * from "./users_page.tsx";
