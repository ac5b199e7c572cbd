/**
 * Queries the status reports and metrics of nodes. The types have only the fields that tests use.
 *
 * @module
 */

import type { MetricValues, Node, NodePage } from "../../server/protocols/http/api.ts";
import { requestOnce } from "./raw_client.ts";

/** A response to `METRICS`. */
export interface MetricsResponse {
  last_log_index: number;
  current_leader: number | null;
  membership_config: {
    membership: { configs: number[][]; nodes: Record<string, { addr: string }> };
  };
}

/** A response to `STATE`. */
export interface StateResponse {
  current_segment: number;
  leader_node: number;
  last_sealed_entry_offset: number;
  first_offset: number;
  under_replicated_segments: number;
  sealed_segments: Record<string, number>;
  segment_leaders: Record<string, number>;
  segment_replicas: Record<string, number[]>;
  segments: Record<string, { state: string; under_replicated: boolean; may_have_lost: boolean }>;
}

/** Sends `METRICS` to a node. @throws if the response is not JSON. */
export async function metricsOf(port: number): Promise<MetricsResponse> {
  return JSON.parse(await requestOnce(port, "METRICS"));
}

/** Sends `STATE` for a topic to a node. @throws if the response is not JSON. */
export async function stateOf(port: number, topic: string): Promise<StateResponse> {
  return JSON.parse(await requestOnce(port, `STATE ${topic}`));
}

/**
 * Sends an HTTP API request, such as `DELETE /v1/nodes/3`.
 * @throws {Error} with the node's error message.
 */
export async function requestHttp<T>(port: number, request: string): Promise<T> {
  const [method, path] = request.split(" ") as [string, string];
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { method });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return (text === "" ? undefined : JSON.parse(text)) as T;
}

/** Lists the cluster's nodes. */
export async function nodesOf(port: number): Promise<readonly Node[]> {
  return (await requestHttp<NodePage>(port, "GET /v1/nodes")).nodes;
}

/** Scrapes a metric from a node. Returns the values of the samples that have these labels. */
export async function samplesOf(
  port: number,
  name: string,
  labels: Readonly<Record<string, string>> = {},
): Promise<number[]> {
  const found = (await requestHttp<MetricValues>(port, "GET /v1/metrics"))[name] ?? [];
  if (typeof found === "number") return [found];
  return found.filter((sample) =>
    Object.entries(labels).every(([key, text]) => sample[key] === text)
  ).map(({ value }) => value);
}

/** Scrapes a metric that has one sample. @throws if it has none. */
export async function valueOf(...args: Parameters<typeof samplesOf>): Promise<number> {
  const [value] = await samplesOf(...args);
  if (value === undefined) throw new Error(`the node has no sample of ${args[1]}`);
  return value;
}
