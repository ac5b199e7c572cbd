/**
 * The web console, which a node serves on its client port. `main.tsx` is the browser entry point.
 *
 * - `api/`: requests, polling and time series
 * - `ui/`: lists, dialogs, form controls, charts and routing
 * - `shell/`: navigation and login
 * - `messages/`, `topics/`, `groups/`, `queues/`, `transactions/`, `cluster/`, `users/`: the pages
 *
 * All code runs in the browser, except `build.ts`, which bundles it in Deno.
 *
 * @module
 */

export * from "./build.ts";
