/**
 * The broker of a real node with an in-memory disk, for tests of protocol sessions.
 *
 * @module
 */

import { type Broker, mapCalls } from "../../server/broker/mod.ts";
import type { OrderedAppends } from "../../server/controller/mod.ts";
import { startTestNode } from "./test_node.ts";

/** A broker whose calls a test may replace. */
export type TestBroker = { -readonly [Name in keyof Broker]: Broker[Name] } & {
  /** Appends are stored at once, but resolve only after this promise. */
  committing: Promise<void>;
  /** The partition of each batch that the client must retry, and when it was answered. */
  readonly postponed: string[];
};

/** Starts nodes for a file's tests. Call {@link stop} after each test. */
export class TestBrokers {
  readonly #nodes: AsyncDisposable[] = [];

  async start(): Promise<TestBroker> {
    const started = await startTestNode({ isAutoCreateForText: true, maxFrameBytes: 2 ** 24 });
    this.#nodes.push(started);
    return testBrokerOf(started.node.broker);
  }

  async stop(): Promise<void> {
    for (const node of this.#nodes.splice(0)) await node[Symbol.asyncDispose]();
  }
}

function testBrokerOf(inner: Broker): TestBroker {
  const openAppends: Broker["openAppends"] = (sender) => {
    const real = inner.openAppends(sender);
    const appends: OrderedAppends = {
      begin(name, batch, waiter, write) {
        appends.append(name, batch, write).then(
          (offset) => waiter.resolve(offset),
          (error) => waiter.reject(error),
        );
      },
      async append(name, batch, write) {
        const { committing } = broker;
        const offset = await real.append(name, batch, write);
        await committing;
        return offset;
      },
      postpone(name) {
        broker.postponed.push(name);
        return () => broker.postponed.push(`${name} is answered`);
      },
      admitted: () => real.admitted(),
      startOffset: (name) => real.startOffset(name),
    };
    return appends;
  };
  const broker: TestBroker = {
    ...mapCalls(inner, (_, { api, name }) => api[name]!.bind(api)),
    openAppends,
    committing: Promise.resolve(),
    postponed: [],
  };
  return broker;
}
