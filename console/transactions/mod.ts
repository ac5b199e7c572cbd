/**
 * The transactions page: open transactions, their producers, the groups that they block, and a
 * button to abort them.
 *
 * @module
 */

export * from "./transactions_page.tsx";
