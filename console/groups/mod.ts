/**
 * Consumer group pages: committed offsets, lag, members and offset reset.
 *
 * @module
 */

export * from "./group_page.tsx";
export * from "./groups_page.tsx";
