/**
 * Consumer group pages: lag and its causes, members, rebalances and offset reset.
 *
 * @module
 */

export * from "./group_page.tsx";
export * from "./groups_page.tsx";
