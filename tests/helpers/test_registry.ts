/**
 * A minimal schema registry, for schemas that a real one would refuse, and for faults.
 *
 * @module
 */

/** Serves on a loopback port. A schema's id is its position in `schemas`, from 1 on. */
export class TestRegistry implements AsyncDisposable {
  readonly requests: { path: string; authorization: string | null }[] = [];
  readonly #schemas: { subject: string }[] = [];
  readonly #server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    ({ headers, url }) => {
      const path = new URL(url).pathname;
      this.requests.push({ path, authorization: headers.get("authorization") });
      const listed = this.#schemas.filter((_, i) => path === `/schemas/ids/${i + 1}/versions`);
      if (listed.length > 0) return Response.json(listed.map(({ subject }) => ({ subject })));
      const found = this.#schemas.findLast(({ subject }, i) =>
        path === `/schemas/ids/${i + 1}` || path.startsWith(`/subjects/${subject}/`)
      );
      return Response.json(found ?? {}, { status: found ? 200 : 404 });
    },
  );
  readonly url: string = `http://127.0.0.1:${this.#server.addr.port}`;

  /** Registers a schema, and returns a function that puts its id before a payload. */
  add(subject: string, schema: unknown, schemaType = "AVRO"): (...payload: number[]) => Uint8Array {
    const entry = {
      id: this.#schemas.length + 1,
      subject,
      schemaType,
      schema: typeof schema === "string" ? schema : JSON.stringify(schema),
    };
    this.#schemas.push(entry);
    return (...payload) => Uint8Array.of(0, 0, 0, 0, entry.id, ...payload);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#server.shutdown();
  }
}

/** Returns the Avro schema of a record. */
export function avroRecord(name: string, fields: Record<string, unknown>): object {
  return {
    type: "record",
    name,
    fields: Object.entries(fields).map(([name, type]) => ({ name, type })),
  };
}
