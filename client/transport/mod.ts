/**
 * Connections to nodes, for the text protocol, HTTP and Kafka's protocol: addresses, logins,
 * failover and retries. Uses `common/`.
 *
 * @module
 */

export { parseEndpoints } from "./addresses.ts";
export { type ClientOptions, networkOf, type TopicOptions } from "./client_options.ts";
export { Dispatcher } from "./dispatcher.ts";
export { type HttpOptions, type HttpRequest, HttpTransport } from "./http_transport.ts";
export { NodeNetwork } from "./node_network.ts";
export { NodeSelector } from "./node_selector.ts";
export { readJson, readMessage, readOk } from "./response_values.ts";
export { retry } from "./retry.ts";
export { TextCommands } from "./text_commands.ts";
export { TokenSource } from "./token_source.ts";
export { HTTP_RESPONSE, VerifiedNetwork } from "./verified_network.ts";
