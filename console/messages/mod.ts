/**
 * The message browser of a topic.
 *
 * - `message_window.ts` holds the loaded messages, and `live_feed.ts` appends new ones.
 * - `toolbar.tsx` selects the messages. `message_list.tsx` and `message_details.tsx` render them.
 * - `view_query.ts` stores the selection in the URL.
 *
 * @module
 */

export * from "./messages_page.tsx";
export { preview } from "./values.ts";
export { linkToMessage } from "./view_query.ts";
