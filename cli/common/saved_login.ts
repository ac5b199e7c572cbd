/**
 * The tokens that `walrus cli login` saves for later commands. They are in `logins/` of the user's
 * state directory:
 *
 * | file | content |
 * | --- | --- |
 * | `HASH` | a `ProviderLogin` as JSON. `HASH` is the SHA-256 of the connection's settings |
 * | `HASH.lock` | empty. Writers lock it, because a provider may end a login whose refresh token is used twice |
 *
 * @module
 */

import { dirname } from "node:path";
import { errorMessage, sha256Of } from "../../world/mod.ts";
import type { ProviderLogin } from "./device_flow.ts";
import { FailureError, systemReason } from "./exit.ts";
import { statePath } from "./state_directory.ts";

const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;
const LOCK_POLL_MS = 50;
/** Maximum time to wait for the lock. Its holder sends one request, but may be suspended. */
const LOCK_TIMEOUT_MS = 30_000;
const LOG_IN_AGAIN = "run walrus cli login again, or walrus cli logout";

/** Owns the files of one login. Its methods throw `FailureError`. */
export class SavedLogin {
  private constructor(readonly path: string) {}

  /** Returns the login for exactly these settings, or `null` if the user has no home directory. */
  static of(settings: object): SavedLogin | null {
    const hash = sha256Of(new TextEncoder().encode(JSON.stringify(settings)));
    const path = statePath(`logins/${hash}`, (name) => Deno.env.get(name));
    return path === null ? null : new SavedLogin(path);
  }

  /** Whether the user has logged in. The login may have ended since. */
  get exists(): boolean {
    try {
      return Deno.statSync(this.path).isFile;
    } catch {
      return false;
    }
  }

  /** Returns an access token, and refreshes it first if that is due. */
  async token(): Promise<string> {
    let login = this.#read();
    try {
      if (isDue(login)) login = await this.#locked(() => this.#refresh());
    } catch (error) {
      if (Date.now() >= login.expiryMs) throw error;
    }
    if (Date.now() < login.expiryMs) return login.accessToken;
    throw new FailureError(`The login at ${login.server.issuer} has ended: ${LOG_IN_AGAIN}.`);
  }

  /** Replaces the login. */
  save(login: ProviderLogin): Promise<void> {
    return this.#locked(() => Promise.resolve(this.#write(login)));
  }

  /** Deletes the login, even if revoking it fails. Returns the reason for such a failure. */
  delete(): Promise<string | void> {
    return this.#locked(async () => {
      try {
        await (await import("./device_flow.ts")).revoke(this.#read());
      } catch (error) {
        return errorMessage(error);
      } finally {
        Deno.removeSync(this.path);
      }
    });
  }

  async #refresh(): Promise<ProviderLogin> {
    // Another command may have refreshed the login while this one waited for the lock.
    const old = this.#read();
    if (!isDue(old)) return old;
    const login = await (await import("./device_flow.ts")).refresh(old);
    this.#write(login);
    return login;
  }

  #read(): ProviderLogin {
    try {
      return JSON.parse(Deno.readTextFileSync(this.path));
    } catch (error) {
      // ⛔ The parser's message may quote a token.
      const reason = error instanceof SyntaxError ? "invalid JSON" : systemReason(error);
      throw new FailureError(`Can't read the login ${this.path} (${reason}): ${LOG_IN_AGAIN}.`);
    }
  }

  #write(login: ProviderLogin): void {
    Deno.writeTextFileSync(`${this.path}.new`, JSON.stringify(login), { mode: FILE_MODE });
    Deno.renameSync(`${this.path}.new`, this.path);
  }

  async #locked<T>(change: () => Promise<T>): Promise<T> {
    try {
      Deno.mkdirSync(dirname(this.path), { recursive: true, mode: DIRECTORY_MODE });
      using lock = Deno.openSync(`${this.path}.lock`, {
        create: true,
        write: true,
        mode: FILE_MODE,
      });
      for (let waitedMs = 0; !await lock.tryLock(true); waitedMs += LOCK_POLL_MS) {
        if (waitedMs >= LOCK_TIMEOUT_MS) throw new Error("another command has locked it");
        await new Promise((resolve) => setTimeout(resolve, LOCK_POLL_MS));
      }
      return await change();
    } catch (error) {
      if (error instanceof FailureError) throw error;
      throw new FailureError(`Can't write the login ${this.path}: ${systemReason(error)}.`);
    }
  }
}

function isDue({ refreshDueMs, refreshToken }: ProviderLogin): boolean {
  return refreshToken !== undefined && Date.now() >= refreshDueMs;
}
