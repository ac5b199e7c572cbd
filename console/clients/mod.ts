/**
 * The list of clients, for its own page and for the writers of a topic.
 *
 * @module
 */

export * from "./clients_page.tsx";
