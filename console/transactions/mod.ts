/**
 * Open transactions: whose they are, who waits because of them, and aborting one.
 *
 * @module
 */

export * from "./transactions_page.tsx";
