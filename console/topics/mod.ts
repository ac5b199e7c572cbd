/**
 * Topic pages: the topic list, and one topic's messages, keys, partitions and settings.
 *
 * @module
 */

export * from "./topic_page.tsx";
export * from "./topics_page.tsx";
