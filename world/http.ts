/**
 * The injectable HTTP client, for small documents of other systems.
 *
 * @module
 */

/** A request of an {@link HttpClient}. */
export interface HttpOptions {
  /** Default: GET. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
  /** Certificate authorities in PEM format, which are trusted in addition to the public ones. */
  readonly authorities?: string | undefined;
  /** Maximum size of the response's body, in bytes. */
  readonly bytesMax: number;
  /** Time limit for the entire exchange, in milliseconds. */
  readonly timeoutMs: number;
}

/**
 * Sends one request, and reads the entire response. It follows no redirect.
 *
 * @throws {NetworkError} if there is no complete response in time.
 * @throws {RangeError} if the response is too large.
 */
export type HttpClient = (
  url: string,
  options: HttpOptions,
) => Promise<{ status: number; text: string }>;
