/**
 * The messages of a topic, the page that most people come for.
 *
 * - `message_window.ts` holds the part of the topic that is loaded, and `live_feed.ts` adds new messages to it.
 * - `toolbar.tsx` says what to load, `message_list.tsx` and `message_details.tsx` show it.
 * - `view_query.ts` keeps all that in the address.
 *
 * @module
 */

export * from "./messages_page.tsx";
export { preview } from "./values.ts";
export { linkToMessage } from "./view_query.ts";
