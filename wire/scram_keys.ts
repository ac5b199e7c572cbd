/**
 * Derives SCRAM keys from a password (RFC 5802, §3). Nodes store these keys, never the password.
 *
 * @module
 */

/** The SASL name of a SCRAM mechanism. */
export type ScramMechanism = "SCRAM-SHA-256" | "SCRAM-SHA-512";

/** The stored SCRAM credential of a user. */
export interface ScramKeys {
  readonly iterations: number;
  readonly salt: Uint8Array;
  /** Verifies the client's proof. */
  readonly storedKey: Uint8Array;
  /** Authenticates the node to the client. */
  readonly serverKey: Uint8Array;
}

/**
 * PBKDF2 iteration count. The Kafka tools use the same value, and Kafka clients reject lower ones.
 */
export const SCRAM_ITERATIONS = 4096;
/** Length of a new salt. */
export const SCRAM_SALT_BYTES = 16;

const HASHES = { "SCRAM-SHA-256": "SHA-256", "SCRAM-SHA-512": "SHA-512" } as const;
const HASH_BITS = { "SHA-256": 256, "SHA-512": 512 } as const;
const ENCODER = new TextEncoder();

/** All supported mechanisms. A user has keys for each, because the client chooses the mechanism. */
export const SCRAM_MECHANISMS: readonly ScramMechanism[] = Object.keys(HASHES) as ScramMechanism[];

/** Derives SCRAM's `SaltedPassword` in a few milliseconds on another thread. */
export async function saltedPassword(
  mechanism: ScramMechanism,
  password: Uint8Array,
  { salt, iterations }: { salt: Uint8Array; iterations: number },
): Promise<Uint8Array<ArrayBuffer>> {
  const hash = HASHES[mechanism];
  const { subtle } = crypto;
  const secret = await subtle.importKey("raw", password.slice(), "PBKDF2", false, ["deriveBits"]);
  const algorithm = { name: "PBKDF2", hash, salt: salt.slice(), iterations };
  return new Uint8Array(await subtle.deriveBits(algorithm, secret, HASH_BITS[hash]));
}

/**
 * Derives the keys in a few milliseconds on another thread. As in Kafka, the UTF-8 password is not
 * normalized.
 */
export async function scramKeys(
  mechanism: ScramMechanism,
  password: Uint8Array,
  { salt, iterations = SCRAM_ITERATIONS }: { salt: Uint8Array; iterations?: number },
): Promise<ScramKeys> {
  const hash = HASHES[mechanism];
  const { subtle } = crypto;
  const salted = await saltedPassword(mechanism, password, { salt, iterations });
  const algorithm = { name: "HMAC", hash };
  const key = await subtle.importKey("raw", salted, algorithm, false, ["sign"]);
  const derive = (name: string) => subtle.sign("HMAC", key, ENCODER.encode(name));
  const [clientKey, serverKey] = await Promise.all([derive("Client Key"), derive("Server Key")]);
  const storedKey = await subtle.digest(hash, clientKey);
  return {
    iterations,
    salt,
    storedKey: new Uint8Array(storedKey),
    serverKey: new Uint8Array(serverKey),
  };
}

/** Derives the keys of a new password for all mechanisms. `randomBytes` generates the salts. */
export async function newScramKeys(
  password: string,
  randomBytes: (count: number) => Uint8Array,
): Promise<Map<ScramMechanism, ScramKeys>> {
  const bytes = ENCODER.encode(password);
  return new Map(
    await Promise.all(SCRAM_MECHANISMS.map(async (mechanism) => {
      const salt = randomBytes(SCRAM_SALT_BYTES);
      return [mechanism, await scramKeys(mechanism, bytes, { salt })] as const;
    })),
  );
}
