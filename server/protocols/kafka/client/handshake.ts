/**
 * Prepares a connection to a mirror's source: TCP or TLS, API versions, SASL, and the check of the
 * cluster id.
 *
 * @module
 */

import { type Address, type Connection, NetworkError, type World } from "../../../../world/mod.ts";
import { ScramClient, ScramError } from "../../../auth/mod.ts";
import { RejectedError } from "../../../common/mod.ts";
import type { SourceAddress } from "../../../features/mirror/mod.ts";
import { ERROR_CODES } from "../codec/mod.ts";
import type { BrokerConnection } from "./broker_connection.ts";
import { type ReadFile, readSecurity, type Sasl, type Security } from "./client_properties.ts";
import { BrokerError, DisconnectedError, errorName, excerpt } from "./source_apis.ts";

const CONNECT_TIMEOUT_MS = 5000;
/** Part of a SASL session's lifetime (KIP-368) after which the connection is replaced. */
const SESSION_USED_MAX = 0.8;
const CLUSTER_ID = /^[\x21-\x7e]{1,255}$/;
const CONFIGURE_SASL =
  "set security.protocol to SASL_SSL or SASL_PLAINTEXT, with sasl.mechanism and credentials";

/** The environment of a source's client. */
export interface SourceWorld extends Pick<World, "clock" | "network" | "random"> {
  readonly readConfigFile?: ReadFile;
}

/** The broker to connect to. */
interface Target {
  readonly world: SourceWorld;
  readonly source: SourceAddress;
  readonly address: Address;
  /** Whether the address comes from the source's metadata, and not from the operator. */
  readonly isAdvertised: boolean;
}

/** Opens the connection. @throws {BrokerError | RejectedError} */
export async function handshake(connection: BrokerConnection, target: Target): Promise<void> {
  const { source, world } = target;
  const security = await connection.bounded(readSecurity(source.configFile, world.readConfigFile));
  await connection.open(connect(target, security)).catch(withAdvice(
    security.tls === null
      ? "if it requires TLS, set security.protocol to SSL or SASL_SSL"
      : "if it requires a client certificate, set ssl.keystore.location to one that it trusts",
  ));
  if (security.sasl !== null) await logIn(connection, { ...security.sasl, world });
  const { clusterId } = await connection.ask({ api: "Metadata", body: { topics: [] } }).catch(
    withAdvice(security.sasl === null ? `if it requires SASL, ${CONFIGURE_SASL}` : "retry"),
  );
  // Kafka disconnects an unauthenticated client. Walrus withholds its cluster id.
  if (clusterId === null && security.sasl === null) {
    throw new RejectedError(`${connection.name} requires authentication; ${CONFIGURE_SASL}`);
  }
  mustBeCluster(clusterId, { expected: source.clusterId, name: connection.name });
}

/**
 * Returns the cluster id. ⛔ It throws for a broker of another cluster, whose offsets have other
 * records.
 */
export function mustBeCluster(
  clusterId: string | null,
  { expected, name }: { expected: string; name: string },
): string {
  if (clusterId === null || !CLUSTER_ID.test(clusterId)) {
    throw new BrokerError(`${name} sent no valid cluster id`);
  }
  if (expected === "" || clusterId === expected) return clusterId;
  throw new RejectedError(
    `${name} belongs to cluster ${clusterId}, but the mirror reads cluster ${expected}; check the address`,
  );
}

/** A broker that restarts also disconnects, so the error remains retriable. */
function withAdvice(advice: string): (error: unknown) => never {
  return (error) => {
    if (error instanceof DisconnectedError) throw new BrokerError(`${error.message}; ${advice}`);
    throw error;
  };
}

async function connect(target: Target, { tls }: Security): Promise<Connection> {
  const { address, isAdvertised, world: { network } } = target;
  const timeoutMs = CONNECT_TIMEOUT_MS;
  try {
    if (tls === null) return await network.connect(address, { timeoutMs, isPlain: true });
    if (network.connectTls === undefined) throw new RejectedError("this node can't use TLS");
    return await network.connectTls(address, { ...tls, timeoutMs });
  } catch (error) {
    if (!(error instanceof NetworkError)) throw error;
    const problem = excerpt(error.message);
    switch (error.code) {
      case "PeerCertificate":
        throw new RejectedError(
          `${problem} Set ssl.truststore.location to the source's CA, and use a host name that its certificate lists.`,
        );
      case "OwnCertificate":
        throw new RejectedError(
          `${problem} Check the keystore and ssl.key.password. Convert a key with a legacy cipher: openssl pkcs8 -topk8 -v2 aes256 -in old.key -out new.key`,
        );
      case "NoTls":
        throw new BrokerError(
          `${problem} If the listener has no TLS, set security.protocol to PLAINTEXT or SASL_PLAINTEXT.`,
        );
    }
    throw new BrokerError(
      isAdvertised
        ? `${problem} The source advertises this address. Check that the broker runs, and that each node can reach its advertised.listeners.`
        : `${problem} Check the source's address, and that each node can reach it.`,
    );
  }
}

async function logIn(
  connection: BrokerConnection,
  { mechanism, password, user, world }: Sasl & { world: SourceWorld },
): Promise<void> {
  await selectMechanism(connection, mechanism);
  const send = async (token: string) => {
    const sentMs = world.clock.nowMs();
    const body = { authBytes: new TextEncoder().encode(token) };
    const response = await connection.ask({ api: "SaslAuthenticate", body });
    // ⛔ The broker's message is omitted, because it may quote the credentials.
    if (response.errorCode !== ERROR_CODES.NONE) {
      throw new RejectedError(
        `${connection.name} rejected the ${mechanism} login (${errorName(response.errorCode)}); ` +
          "check the username, the password and sasl.mechanism",
      );
    }
    if (response.sessionLifetimeMs > 0) {
      connection.expiryMs = sentMs + SESSION_USED_MAX * response.sessionLifetimeMs;
    }
    return new TextDecoder().decode(response.authBytes);
  };
  if (mechanism === "PLAIN") {
    await send(`\0${user}\0${password}`);
    return;
  }
  const scram = new ScramClient(mechanism, { user, password, nonce: world.random.uuid() });
  try {
    const serverFirst = await send(scram.first());
    scram.mustBeServer(await send(await scram.final(serverFirst)));
  } catch (error) {
    if (!(error instanceof ScramError)) throw error;
    throw new RejectedError(`can't trust ${connection.name}: ${error.message}; check the address`);
  }
}

async function selectMechanism(connection: BrokerConnection, mechanism: string): Promise<void> {
  const { name } = connection;
  const response = await connection.ask({ api: "SaslHandshake", body: { mechanism } });
  if (response.errorCode === ERROR_CODES.NONE) return;
  const offered = excerpt(response.mechanisms.join(", "));
  throw new RejectedError(
    response.errorCode === ERROR_CODES.UNSUPPORTED_SASL_MECHANISM
      ? `${name} does not offer ${mechanism}; set sasl.mechanism to one of: ${offered}`
      : `${name} does not use SASL; set security.protocol to SSL or PLAINTEXT`,
  );
}
