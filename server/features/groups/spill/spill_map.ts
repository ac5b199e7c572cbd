/**
 * A map whose entries are either resident, as objects, or spilled to a temporary file.
 *
 * @module
 */

import { ByteReader, type ByteWriter } from "../../../../world/mod.ts";
import { UnavailableError } from "../../../common/mod.ts";
import { type SpillDeps, SpillFile } from "./spill_file.ts";

/** Dependencies of a {@link SpillMap}. */
export interface SpillMapDeps<Value> extends SpillDeps {
  readonly encode: (writer: ByteWriter, value: Value) => void;
  /** The reader's bytes never change, so the value may keep views of them. */
  readonly decode: (reader: ByteReader, name: string) => Value;
  /** Called once if the file fails. */
  readonly onFailure: (error: UnavailableError) => void;
}

/** An iteration in progress. */
interface Scan {
  /** It has yet to visit the spilled entries after `done`, up to `last`. */
  done: number;
  readonly last: number;
  /** The names that it visits afterwards: those that were resident, or have left that range. */
  readonly remaining: string[];
}

/**
 * A map with string keys, whose entries are either in memory (*resident*) or in a temporary file
 * (*spilled*). The caller decides which. Keys must be well-formed Unicode.
 *
 * ⛔ After a failure of the file, or {@link close}, every call throws {@link UnavailableError}. An
 * entry that can't be read is never reported as missing.
 */
export class SpillMap<Value> {
  readonly #deps: SpillMapDeps<Value>;
  readonly #resident: Map<string, Value> = new Map();
  readonly #file: SpillFile;
  readonly #scans: Set<Scan> = new Set();
  #error: UnavailableError | null = null;

  constructor(deps: SpillMapDeps<Value>) {
    this.#deps = deps;
    this.#file = new SpillFile(deps);
  }

  get size(): number {
    return this.#resident.size + this.#file.size;
  }

  /** The resident entries, in the order in which they were added. */
  get resident(): ReadonlyMap<string, Value> {
    if (this.#error !== null) throw this.#error;
    return this.#resident;
  }

  /** Returns a resident value, or a copy of a spilled one. */
  get(name: string): Value | undefined {
    return this.resident.get(name) ?? this.#withFile((file) => {
      const entry = file.find(name);
      return entry && this.#deps.decode(new ByteReader(entry.value), name);
    });
  }

  /** Removes an entry, and returns its value. */
  take(name: string): Value | undefined {
    const resident = this.resident.get(name);
    return this.#resident.delete(name) ? resident : this.#withFile((file) => {
      const entry = file.find(name);
      if (entry === undefined) return undefined;
      for (const { done, last, remaining } of this.#scans) {
        if (entry.sequence > done && entry.sequence <= last) remaining.push(name);
      }
      file.remove(entry);
      return this.#deps.decode(new ByteReader(entry.value), name);
    });
  }

  /** Adds a resident entry. The name must be absent. */
  add(name: string, value: Value): void {
    this.#resident.set(name, value);
  }

  /** Adds a spilled entry of at most `SPILLED_BYTES_MAX`. The name must be absent. */
  addSpilled(name: string, value: Value): void {
    this.#withFile((file) => file.add(name, (writer) => this.#deps.encode(writer, value)));
  }

  /**
   * Yields the current value of each name that existed at the start, exactly once, unless it is
   * removed. Spilled entries come first, oldest first. The map may change between steps.
   */
  *values(): Generator<Value, void, undefined> {
    const scan = { done: 0, last: this.#file.sequence, remaining: [...this.resident.keys()] };
    const entries = this.#file.entries(scan.last);
    const next = () => entries.next().value;
    this.#scans.add(scan);
    try {
      for (let entry = this.#withFile(next); entry; entry = this.#withFile(next)) {
        scan.done = entry.sequence;
        yield this.#deps.decode(new ByteReader(entry.value), entry.name);
      }
    } finally {
      this.#scans.delete(scan);
    }
    for (const name of scan.remaining) {
      const value = this.get(name);
      if (value !== undefined) yield value;
    }
  }

  /** Frees the file. */
  close(): void {
    this.#error ??= new UnavailableError("groups and transactional ids are being reloaded: retry");
    this.#file.close();
  }

  #withFile<T>(use: (file: SpillFile) => T): T {
    if (this.#error !== null) throw this.#error;
    try {
      return use(this.#file);
    } catch (error) {
      this.#error = new UnavailableError(
        "the temporary file for idle groups and transactional ids has failed " +
          `(${(error as Error).message}): check the data disk and its free space`,
      );
      this.#deps.onFailure(this.#error);
      throw this.#error;
    }
  }
}
