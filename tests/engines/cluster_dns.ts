/**
 * Replaces CoreDNS in the sandbox. Resolves Services and the pods of StatefulSets through
 * `kubectl proxy`, and caches all results. See RFC 1035, section 4.1, for the message format.
 *
 * @module
 */

import { createSocket } from "node:dgram";

/** The default of kubeadm's CoreDNS. */
const CACHE_MS = 30_000;
const HEADER_BYTES = 12;
const TYPE_A = 1;
const NAME_ERROR = 3;
/** A pointer to the question's name, the type, the class, a TTL of 5 s, and the data's length. */
const ANSWER_HEAD = [0xc0, HEADER_BYTES, 0, TYPE_A, 0, 1, 0, 0, 0, 5, 0, 4];
const NAME = /^(?:([\w-]+)\.)?([\w-]+)\.default\.svc\.cluster\.local$/;

type Cache = Map<string, Promise<string | undefined>>;

async function lookUp(name: string): Promise<string | undefined> {
  const [, pod, service] = NAME.exec(name) ?? [];
  if (service === undefined) return undefined;
  const path = pod ? `pods/${pod}` : `services/${service}`;
  const response = await fetch(`http://127.0.0.1:8001/api/v1/namespaces/default/${path}`);
  const { spec, status } = await response.json();
  if (!pod) return spec?.clusterIP;
  return spec?.subdomain === service ? status.podIP : undefined;
}

async function respond(query: Uint8Array, cache: Cache): Promise<Uint8Array> {
  const labels = [];
  let end = HEADER_BYTES;
  for (; query[end]; end += query[end]! + 1) {
    labels.push(String.fromCharCode(...query.subarray(end + 1, end + 1 + query[end]!)));
  }
  const name = labels.join(".");
  if (!cache.has(name)) {
    cache.set(name, lookUp(name).catch(() => undefined));
    setTimeout(() => cache.delete(name), CACHE_MS);
  }
  const address = await cache.get(name);
  const hasAnswer = address !== undefined && query[end + 2] === TYPE_A;
  const answer = hasAnswer ? [...ANSWER_HEAD, ...address.split(".").map(Number)] : [];
  const response = Uint8Array.of(...query.subarray(0, end + 5), ...answer);
  const flags = [0x85, 0x80 | (address ? 0 : NAME_ERROR)];
  const counts = [0, 1, 0, Number(hasAnswer), 0, 0, 0, 0];
  response.set([...flags, ...counts], 2);
  return response;
}

function main(): void {
  const cache: Cache = new Map();
  const socket = createSocket("udp4", async (query, { address, port }) => {
    socket.send(await respond(query, cache), port, address);
  });
  socket.bind(53, "192.0.2.1");
}

if (import.meta.main) main();
