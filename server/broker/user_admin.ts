/**
 * Changes users and rights, by commands to the cluster's metadata. Who may do that is decided elsewhere.
 *
 * @module
 */

import type { Random } from "../../world/mod.ts";
import {
  type AclBinding,
  InvalidSettingError,
  isSaslText,
  newScramKeys,
  NO_QUOTA,
  type Quota,
  RejectedError,
  type ScramMechanism,
  type UserReport,
} from "../common/mod.ts";
import type { Metadata, ScramCredential, UserCommand, UserInfo } from "../metadata/mod.ts";

/** Length of the secret that all nodes know. */
const SECRET_BYTES = 32;

/** The longest salt. Kafka's clients make 26 bytes. Metadata keeps it, and each login sends it. */
const SALT_BYTES_MAX = 256;

/** How often a password may be hashed. ⛔ Each login does that, and a few of them would keep all others waiting. */
const ITERATIONS_MAX = 1_000_000;

/** What is to be changed of a user. Missing fields stay. */
export interface UserChange {
  /** The new password. It replaces all credentials. */
  readonly password?: string;
  /** Credentials that somebody else has derived, in place of a password. They replace all others. */
  readonly credentials?: readonly ScramCredential[];
  readonly quota?: Quota;
}

/** What the administration of users needs. */
export interface UserAdminParts {
  readonly metadata: Pick<Metadata, "propose" | "refresh" | "state">;
  readonly random: Random;
}

/** One per node. */
export class UserAdmin {
  readonly #parts: UserAdminParts;

  constructor(parts: UserAdminParts) {
    this.#parts = parts;
  }

  /** All users, and all names that have rights. */
  async list(): Promise<readonly UserReport[]> {
    await this.#refresh();
    const { byName, rights } = this.#parts.metadata.state.users;
    return [...new Set([...byName.keys(), ...rights.keys()])].sort().map((name) =>
      this.#reportOf(name)
    );
  }

  #reportOf(name: string): UserReport {
    const { byName, rights } = this.#parts.metadata.state.users;
    const { credentials = [], quota = NO_QUOTA } = byName.get(name) ?? {};
    return {
      name,
      credentials: credentials.map(({ iterations, mechanism }) => ({ mechanism, iterations })),
      quota,
      rights: rights.get(name) ?? [],
    };
  }

  /**
   * Creates or changes a user, and returns it: a caller who changes its own password can't ask afterwards.
   * `mustBeNew`: refuses one that exists.
   *
   * @throws {RejectedError}
   */
  async put(
    name: string,
    { credentials, password, quota }: UserChange,
    { mustBeNew = false }: { mustBeNew?: boolean } = {},
  ): Promise<UserReport> {
    const limits = Object.values(quota ?? NO_QUOTA).filter((limit) => limit !== null);
    const wrong = limits.find((limit) => !Number.isSafeInteger(limit + 1) || limit < 1);
    if (wrong !== undefined) {
      throw new InvalidSettingError(`a limit is a whole number from 1 on, not ${wrong}`);
    }
    const salt = credentials?.find(({ salt }) => salt.length > SALT_BYTES_MAX)?.salt;
    if (salt !== undefined) {
      const text = `a salt has at most ${SALT_BYTES_MAX} bytes, not ${salt.length}`;
      throw new InvalidSettingError(text);
    }
    const invalidIterations = credentials?.map(({ iterations }) => iterations)
      .find((iterations) => iterations < 1 || iterations > ITERATIONS_MAX);
    if (invalidIterations !== undefined) {
      const text = `a password is hashed 1 to ${ITERATIONS_MAX} times, not ${invalidIterations}`;
      throw new InvalidSettingError(text);
    }
    const derived = password === undefined ? credentials : await this.#derive(password);
    const expectedVersion = mustBeNew ? 0 : null;
    await this.#put(name, { credentials: derived, quota, expectedVersion });
    return this.#reportOf(name);
  }

  /** Removes one credential. The user and its rights stay. @throws {RejectedError} if it has none. */
  async removeCredential(name: string, mechanism: ScramMechanism): Promise<void> {
    await this.#refresh();
    const known = this.#parts.metadata.state.users.byName.get(name);
    const left = known?.credentials.filter((credential) => credential.mechanism !== mechanism);
    if (known === undefined || left!.length === known.credentials.length) {
      throw new RejectedError(`user ${name} has no credential for ${mechanism}`);
    }
    await this.#put(name, { credentials: left, expectedVersion: known.version });
  }

  /** Removes a user with its rights. @throws {RejectedError} for the last one: then everybody would have access. */
  async remove(name: string): Promise<void> {
    await this.#refresh();
    const { byName, rights } = this.#parts.metadata.state.users;
    const wasThere = byName.has(name);
    // A name can have rights without a user, for instance after a typing error.
    const left = byName.has(name) ? undefined : rights.get(name);
    if (left === undefined) {
      const isGone = () => wasThere && this.#user(name) === undefined;
      await this.#proposeOnce({ kind: "removeUser", name }, isGone);
    } else await this.alterAcls(name, { remove: left });
  }

  /** Grants and revokes rights of a name, which needn't be a user yet. `anonymous`: everybody, without a login. */
  async alterAcls(
    name: string,
    { add = [], remove = [] }: { add?: readonly AclBinding[]; remove?: readonly AclBinding[] },
  ): Promise<UserReport> {
    await this.#propose({ kind: "alterAcls", user: name, add, remove });
    return this.#reportOf(name);
  }

  #put(
    name: string,
    { credentials = null, expectedVersion, quota = null }: {
      credentials?: readonly ScramCredential[] | null | undefined;
      quota?: Quota | null | undefined;
      expectedVersion: number | null;
    },
  ): Promise<void> {
    const secret = this.#randomBytes(SECRET_BYTES);
    const isDone = () => credentials !== null && hasKeys(this.#user(name), credentials);
    return this.#proposeOnce(
      { kind: "putUser", name, credentials, quota, secret, expectedVersion },
      isDone,
    );
  }

  #user(name: string): UserInfo | undefined {
    return this.#parts.metadata.state.users.byName.get(name);
  }

  /**
   * Proposes a command that is refused the second time. If a reply is lost, it is sent twice (`Metadata.propose`).
   *
   * @param isDone Whether the first one has had its effect.
   */
  async #proposeOnce(command: UserCommand, isDone: () => boolean): Promise<void> {
    try {
      await this.#propose(command);
    } catch (error) {
      if (!(error instanceof RejectedError) || !isDone()) throw error;
    }
  }

  async #derive(password: string): Promise<ScramCredential[]> {
    if (password === "" || !isSaslText(password)) {
      const text = "is empty, or has characters that not all clients send as the same bytes";
      throw new RejectedError(`the password ${text}`);
    }
    const keys = await newScramKeys(password, (count) => this.#randomBytes(count));
    return [...keys].map(([mechanism, ofMechanism]) => ({ mechanism, ...ofMechanism }));
  }

  #randomBytes(count: number): Uint8Array {
    return Uint8Array.from({ length: count }, () => this.#parts.random.below(256));
  }

  #refresh(): Promise<void> {
    return this.#parts.metadata.refresh();
  }

  #propose(command: UserCommand): Promise<void> {
    return this.#parts.metadata.propose(command);
  }
}

/** Whether the user has exactly these keys. They are made with a random salt, so nobody else makes the same. */
function hasKeys(user: UserInfo | undefined, credentials: readonly ScramCredential[]): boolean {
  const textOf = (all: readonly ScramCredential[]) =>
    all.map(({ storedKey }) => storedKey.toBase64()).join();
  return user !== undefined && textOf(user.credentials) === textOf(credentials);
}
