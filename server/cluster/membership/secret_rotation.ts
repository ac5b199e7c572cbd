/**
 * Rotates the cluster secret after each node removal, and at an operator's request
 * (docs/internals/security.md).
 *
 * 1. A node encrypts a new secret for each member's public key, and commits the result as one
 *    metadata command.
 * 2. Each node adopts it when it applies the command. From then on, its handshakes accept only the
 *    new secret.
 * 3. Connections stay open, so that no request fails. They are closed unless both sides
 *    reauthenticate in time.
 * 4. A node that was down receives the rotation in its first handshake (`rpc/handshake.ts`).
 *
 * @module
 */

import type { RaftNode } from "../../../raft/mod.ts";
import {
  bytes,
  type Clock,
  type Logger,
  type Random,
  struct,
  type Timer,
} from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  type Passwords,
  RejectedError,
} from "../../common/mod.ts";
import type { Metadata, NodeInfo } from "../../metadata/mod.ts";
import {
  binary,
  defineService,
  type Endpoints,
  type Hello,
  type Peers,
  RAW,
  rpc,
  type RpcServer,
  serve,
} from "../../rpc/mod.ts";
import { isSameProof, prove, type SecretSession } from "../../rpc/proof.ts";
import type { NodeSecret } from "./node_secret.ts";
import { EARLIER_SECRETS_MAX, encodeRotation, newKey, sealSecret } from "./sealed_secret.ts";

/**
 * Time within which an open connection must reauthenticate with the new secret, in milliseconds.
 */
export const CONFIRM_TIMEOUT_MS = 5000;
/** Retry interval for unfinished work, in milliseconds. */
const RETRY_MS = 500;
const ENCODER = new TextEncoder();

/**
 * Reauthenticates both sides of an open connection after a rotation. The response is the callee's
 * proof.
 */
const SECRET_RPC = defineService("secret", {
  confirm: rpc<{ rotation: Uint8Array; proof: Uint8Array }, Uint8Array>({
    request: binary(struct({ rotation: bytes, proof: bytes })),
    response: RAW,
    timeoutMs: CONFIRM_TIMEOUT_MS,
  }),
});

/** Dependencies of {@link SecretRotation}. */
export interface SecretRotationDeps {
  readonly self: Pick<NodeInfo, "id" | "publicKey">;
  readonly secret: NodeSecret;
  readonly passwords: Pick<Passwords, "keys">;
  readonly metadata: Metadata;
  readonly raft: Pick<RaftNode, "isLeader">;
  readonly peers: Peers;
  readonly rpcServer: Pick<RpcServer, "disconnect">;
  readonly isLive: (node: number) => boolean;
  readonly jobs: BackgroundJobs;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** The result of {@link SecretRotation.rotate}. */
export interface RotatedSecret {
  /** Number of rotations since the cluster was created. */
  generation: number;
  /** Nodes that are not live. They receive the new secret when they next connect to a peer. */
  unreachableNodes: number[];
}

/**
 * Applies committed rotations on each node. On the Raft leader, it also starts a rotation when one
 * is due. The broker calls {@link rotate} at an operator's request.
 */
export class SecretRotation {
  readonly #deps: SecretRotationDeps;
  readonly #job: BackgroundJob;
  readonly #passwordJob: BackgroundJob;
  readonly #deadlines: Set<Timer> = new Set();
  #retry: Timer | null = null;
  #isBusy = false;
  #isRunning = false;
  /** Whether this node may still accept a password that was exposed to a removed node. */
  #mayBeExposed = true;

  constructor(deps: SecretRotationDeps) {
    this.#deps = deps;
    this.#job = deps.jobs.register({
      name: "secret-rotation",
      impact: "the disk of a removed node may still grant access to the cluster",
      advice:
        "Start the nodes that are down, check this node's disk, and run walrus cli nodes rotate-secret",
    });
    this.#passwordJob = deps.jobs.register({
      name: "password-rotation",
      impact: "anyone with the removed node's --cluster-password-file has full access",
      advice:
        "Change the cluster password: see docs/operating/security.md#change-the-cluster-password",
      severity: "note",
      graceMs: 0,
    });
  }

  start(): void {
    this.#isRunning = true;
    this.#deps.secret.onRotated = () => this.#onRotated();
    // A handshake may already have delivered a rotation.
    if (!this.#deps.secret.isSaved) this.#onRotated();
    this.changed();
  }

  stop(): void {
    this.#isRunning = false;
    this.#deps.secret.onRotated = () => {};
    for (const timer of [this.#retry, ...this.#deadlines]) timer?.cancel();
  }

  /** Handles a change of Raft leader, or a change to the nodes or the secret in metadata. */
  changed(): void {
    if (!this.#isRunning) return;
    const { metadata: { state }, secret, self } = this.#deps;
    secret.learn(state.secret.rotation);
    if (state.nodes.get(self.id)?.publicKey === self.publicKey) secret.markRegistered();
    void this.#runPendingSteps();
  }

  /**
   * Rotates the secret. Resolves when the old secret and all existing join tokens are invalid.
   *
   * @throws {UnavailableError | OutcomeUnknownError} without a majority.
   * @throws {RejectedError} if a node has joined, left or restarted meanwhile.
   */
  async rotate(): Promise<RotatedSecret> {
    const { isLive, metadata, random, secret } = this.#deps;
    await metadata.refresh();
    const passwords = await this.#passwordFingerprints();
    this.#requireLatestSecret();
    const { nodes, secret: { isDue } } = metadata.state;
    const { earlier, exposedPasswords } = secret.history;
    const history = {
      earlier: [secret.secret, ...earlier].slice(0, EARLIER_SECRETS_MAX),
      exposedPasswords: passwords.filter((each) => isDue || exposedPasswords.includes(each)),
    };
    const recipients = [...nodes.values()].map(({ publicKey = "" }) => publicKey);
    const next = newKey(random);
    const generation = secret.generation + 1;
    const sealed = sealSecret(next, { recipients, random });
    const rotation = encodeRotation(next, { generation, sealed, history });
    await metadata.propose({ kind: "rotateSecret", generation, recipients, rotation });
    return { generation, unreachableNodes: [...nodes.keys()].filter((id) => !isLive(id)) };
  }

  readonly endpoints: Endpoints = serve(SECRET_RPC, {
    confirm: ({ proof, rotation }, { session }) => {
      const { secret } = this.#deps;
      secret.learn(rotation);
      if (session === undefined || !isSameProof(proof, this.#proof("confirm", session))) {
        throw new RejectedError("reauthentication failed: the cluster secret does not match");
      }
      session.generation = secret.generation;
      return this.#proof("confirmed", session);
    },
  });

  #requireLatestSecret(): void {
    const { metadata, secret } = this.#deps;
    const { generation } = metadata.state.secret;
    if (secret.generation >= generation) return;
    throw new RejectedError(
      `this node cannot decrypt generation ${generation} of the cluster secret: remove the node, and add it again`,
    );
  }

  #proof(purpose: "confirm" | "confirmed", { transcript }: SecretSession): Uint8Array {
    return prove(ENCODER.encode(this.#deps.secret.secret), purpose, transcript);
  }

  /** ⛔ Closes every connection that used the old secret and does not reauthenticate in time. */
  #onRotated(): void {
    const { clock, logger, peers, rpcServer, secret: { generation } } = this.#deps;
    logger.log("info", "rotated the cluster secret", { generation });
    const isOld = ({ session }: Hello) => session !== undefined && session.generation < generation;
    const why = "The peer did not reauthenticate with the new cluster secret.";
    rpcServer.disconnect((hello) => hello.purpose === "visit" && isOld(hello), why);
    const deadline = clock.after(CONFIRM_TIMEOUT_MS, () => {
      this.#deadlines.delete(deadline);
      rpcServer.disconnect(isOld, why);
      peers.disconnect(isOld, why);
    });
    this.#deadlines.add(deadline);
    this.#mayBeExposed = true;
    this.#confirmConnections();
    void this.#runPendingSteps();
  }

  #confirmConnections(): void {
    const { peers, secret } = this.#deps;
    for (const node of peers.nodeIds()) {
      const session = peers.isConnected(node) ? peers.helloOf(node)?.session : undefined;
      const { generation, rotation } = secret;
      if (session === undefined || session.generation >= generation) continue;
      const expected = this.#proof("confirmed", session);
      const request = { rotation, proof: this.#proof("confirm", session) };
      SECRET_RPC.confirm.call(peers, node, request).then((proof) => {
        if (isSameProof(proof, expected)) {
          session.generation = Math.max(session.generation, generation);
        }
      }, () => {}); // Retried until the deadline.
    }
  }

  get #mustRotate(): boolean {
    return this.#deps.raft.isLeader && this.#deps.metadata.state.secret.isDue;
  }

  async #runPendingSteps(): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const { clock, secret } = this.#deps;
    const hasFailed = await this.#job.track(this.#finishRotation()).then(() => false, () => true);
    if (this.#mayBeExposed) await this.#checkPasswords();
    this.#isBusy = false;
    const isDone = !hasFailed && !this.#mustRotate && secret.isSaved && !this.#mayBeExposed;
    if (!this.#isRunning || (isDone && this.#deadlines.size === 0)) return;
    this.#retry ??= clock.after(RETRY_MS, () => {
      this.#retry = null;
      this.#confirmConnections();
      this.changed();
    });
  }

  async #finishRotation(): Promise<void> {
    const { secret } = this.#deps;
    await undefined; // Yield first, because Raft may be in the middle of applying a command.
    if (this.#isRunning && this.#mustRotate) await this.rotate();
    if (this.#isRunning && !secret.isSaved) await secret.save();
    this.#requireLatestSecret();
  }

  async #checkPasswords(): Promise<void> {
    const { secret } = this.#deps;
    const isListed = secret.history.exposedPasswords.length > 0;
    const own = isListed ? await this.#passwordFingerprints() : [];
    this.#mayBeExposed = own.some((each) => secret.history.exposedPasswords.includes(each));
    if (!this.#mayBeExposed) return this.#passwordJob.succeeded();
    this.#passwordJob.failed(new Error("this node accepts a password exposed to a removed node"));
  }

  async #passwordFingerprints(): Promise<string[]> {
    const keys = await this.#deps.passwords.keys();
    return keys.map(({ serverKey }) => prove(serverKey, "fingerprint", []).toHex());
  }
}
