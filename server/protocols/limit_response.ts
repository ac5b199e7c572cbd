/**
 * The HTTP responses of a node that is at its limit on connections. They need no HTTP session, and
 * so none of its memory.
 *
 * @module
 */

/**
 * Returns the response to the only request of a rejected connection. `/live` succeeds as usual, or
 * Kubernetes would restart a healthy node that is merely full. Our client probes a node with
 * `/live`, and recognizes a full one by `Retry-After`.
 *
 * @param request The start of the request, with its method and path.
 * @param detail The reason for the rejection, for all other paths.
 */
export function limitResponse(request: Uint8Array, detail: string): Uint8Array {
  const line = new TextDecoder().decode(request);
  const problem = { title: "Service Unavailable", status: 503, detail, code: "unavailable" };
  const [status, type, body] = /^(GET|HEAD) \/live[ ?]/.test(line)
    ? ["200 OK", "text/plain; charset=UTF-8", "live\n"]
    : ["503 Service Unavailable", "application/problem+json", `${JSON.stringify(problem)}\n`];
  const head = `HTTP/1.1 ${status}\r\ncontent-type: ${type}\r\ncontent-length: ${body.length}\r\n` +
    "retry-after: 1\r\nconnection: close\r\n\r\n";
  return new TextEncoder().encode(line.startsWith("HEAD ") ? head : head + body);
}
