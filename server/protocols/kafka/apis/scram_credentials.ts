/**
 * DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554): manage users and their
 * SCRAM credentials.
 *
 * @module
 */

import { SCRAM_MECHANISMS, type ScramMechanism } from "../../../common/mod.ts";
import type { ScramCredential } from "../../../metadata/mod.ts";
import { credentialOfSalted } from "../../../auth/mod.ts";
import type { Decoded, Encodable } from "../codec/mod.ts";
import { api, errorFields, KafkaError, NO_ERROR, outcomeOf, RESULT } from "./api.ts";

/** Kafka's wire codes for the SCRAM mechanisms. */
const MECHANISM: Readonly<Record<ScramMechanism, number>> = {
  "SCRAM-SHA-256": 1,
  "SCRAM-SHA-512": 2,
};
/** Kafka's range for the iteration count. Its clients reject a lower count. */
const ITERATIONS_MIN = 4096;
const ITERATIONS_MAX = 16_384;

const DESCRIBED_USER = {
  user: "string",
  ...RESULT,
  credentialInfos: [{ mechanism: "int8", iterations: "int32" }],
} as const;
const DELETION = { name: "string", mechanism: "int8" } as const;
const UPSERTION = {
  name: "string",
  mechanism: "int8",
  iterations: "int32",
  salt: "bytes",
  saltedPassword: "bytes",
} as const;

/** Lists users with their SCRAM mechanisms and iteration counts. */
export const DescribeUserScramCredentials = api({
  key: 50,
  versions: [0, 0],
  flexible: 0,
  request: { users: { type: [{ name: "string" }], nullable: 0 } },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    ...RESULT,
    results: [DESCRIBED_USER],
  },
}, ({ users }, { broker }) =>
  outcomeOf(async () => {
    const described = new Map<string, Encodable<typeof DESCRIBED_USER>>();
    for (const { credentials, name: user } of await broker.users.list()) {
      if (credentials.length === 0) continue;
      const credentialInfos = credentials.map(({ iterations, mechanism }) => ({
        mechanism: MECHANISM[mechanism as ScramMechanism],
        iterations,
      }));
      described.set(user, { user, ...NO_ERROR, credentialInfos });
    }
    const names = users === null || users.length === 0
      ? described.keys()
      : new Set(users.map(({ name }) => name));
    const results = [...names].map((user) => {
      const missing = new KafkaError("RESOURCE_NOT_FOUND", `user ${user} not found`);
      return described.get(user) ?? { user, ...errorFields(missing), credentialInfos: [] };
    });
    return { results };
  }));

/** Creates, replaces and deletes credentials. The client sends salted passwords. */
export const AlterUserScramCredentials = api({
  key: 51,
  versions: [0, 0],
  flexible: 0,
  request: { deletions: [DELETION], upsertions: [UPSERTION] },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    results: [{
      user: "string",
      ...RESULT,
    }],
  },
}, async ({ deletions, upsertions }, { broker: { users } }) => {
  const nameOf = ({ name }: { readonly name: string }) => name;
  const added = Map.groupBy(upsertions, nameOf);
  const removed = Map.groupBy(deletions, nameOf);
  const names = new Set([...removed.keys(), ...added.keys()]);
  const results = await Promise.all([...names].map(async (user) => ({
    user,
    ...await outcomeOf(async () => {
      const credentials = credentialsOf(added.get(user) ?? []);
      const deleted = (removed.get(user) ?? []).map(({ mechanism }) => mechanismOf(mechanism))
        .filter((mechanism) => !credentials.some((each) => each.mechanism === mechanism));
      if (credentials.length > 0) await users.put(user, { credentials });
      for (const mechanism of deleted) await users.removeCredential(user, mechanism);
    }),
  })));
  return { results };
});

function credentialsOf(upsertions: readonly Decoded<typeof UPSERTION>[]): ScramCredential[] {
  const credentials = upsertions.map(({ iterations, mechanism, salt, saltedPassword }) => {
    if (iterations < ITERATIONS_MIN || iterations > ITERATIONS_MAX) {
      const message =
        `invalid iteration count ${iterations}: expected ${ITERATIONS_MIN} to ${ITERATIONS_MAX}`;
      throw new KafkaError("UNACCEPTABLE_CREDENTIAL", message);
    }
    return credentialOfSalted(saltedPassword, {
      mechanism: mechanismOf(mechanism),
      iterations,
      salt: salt.slice(),
    });
  });
  if (new Set(credentials.map(({ mechanism }) => mechanism)).size < credentials.length) {
    const message = "the request has more than one credential for the same user and mechanism";
    throw new KafkaError("DUPLICATE_RESOURCE", message);
  }
  return credentials;
}

function mechanismOf(code: number): ScramMechanism {
  const mechanism = SCRAM_MECHANISMS.find((mechanism) => MECHANISM[mechanism] === code);
  if (mechanism !== undefined) return mechanism;
  const message = `unknown SCRAM mechanism ${code}: expected ${SCRAM_MECHANISMS.join(" or ")}`;
  throw new KafkaError("UNSUPPORTED_SASL_MECHANISM", message);
}
