/**
 * A Kafka client for tests, and the session that serves it.
 *
 * @module
 */

import { crc32cByTables } from "../../../storage/mod.ts";
import type { Connection } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { connectedEnds } from "../world/mod.ts";
import { MemoryPool } from "../../../server/common/mod.ts";
import type { Access } from "../../../server/auth/mod.ts";
import { ClientConnection, type SessionBudgets } from "../../../server/protocols/mod.ts";
import { testAccess, testBudgets, testGuard, UNLIMITED_LOGIN } from "../protocols/mod.ts";
import type { Broker } from "../../../server/broker/mod.ts";
import { KafkaConnection } from "../../../server/protocols/kafka/client/mod.ts";
import { KafkaSession } from "../../../server/protocols/kafka/kafka_session.ts";

/** Sends requests to its own Kafka session, and reads the responses. */
export class TestClient extends KafkaConnection {
  readonly session: KafkaSession;
  /** Resolves when the session has closed the connection. */
  readonly ended: Promise<void>;
  readonly #own: Connection;

  constructor(
    broker: Partial<Broker>,
    {
      access = testAccess(broker),
      delayMs = () => 0,
      beginExemption = () => {},
      maxFrameBytes = 1e6,
      ...budgets
    }:
      & Partial<SessionBudgets>
      & {
        access?: Access;
        delayMs?: (responseBytes: number) => number;
        beginExemption?: () => void;
        maxFrameBytes?: number;
      } = {},
  ) {
    const [own, served] = connectedEnds();
    super(own);
    this.#own = own;
    const clock = new RealClock();
    this.session = new KafkaSession({
      connection: Object.assign(new ClientConnection(served), { delayMs, beginExemption }),
      listener: 0,
      guard: testGuard(clock),
      acceptedMs: clock.nowMs(),
      clock,
      budgets: testBudgets(clock, { responses: new MemoryPool(1e8, clock), ...budgets }),
      access,
      openAccess: () => access,
      login: UNLIMITED_LOGIN,
    }, {
      crc32c: crc32cByTables,
      maxFrameBytes,
      self: { nodeId: 1, addresses: [{ host: "127.0.0.1", port: 1 }] },
    });
    this.ended = this.session.run();
    this.ended.catch(() => {}); // not every test awaits it
  }

  /** Sends raw bytes. */
  send(bytes: Uint8Array): Promise<void> {
    return this.#own.write(bytes);
  }
}
