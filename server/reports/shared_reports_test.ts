import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { SharedReports } from "./shared_reports.ts";

/** Time to build one report, in milliseconds. */
const REPORT_MS = 10;

/** A clock that advances while a report is built. */
class BusyClock extends SimClock {
  busyMs = 0;
  override nowMs(): number {
    return super.nowMs() + this.busyMs;
  }
}

Deno.test("SharedReports.ask() builds one report for all queued requests, and never returns an older one", async () => {
  const clock = new SimClock();
  const queue = new SharedReports(clock);
  let entries = 0;
  const ask = () => queue.ask("topics", () => `${entries}`);
  const waiting = [ask(), ask()];
  entries = 1;
  assert.deepEqual(await clock.settle(Promise.all(waiting)), ["1", "1"]);
  entries = 2;
  assert.equal(await clock.settle(ask()), "2");
});

Deno.test("SharedReports leaves most of the time to other work under many requests", async () => {
  const clock = new BusyClock();
  const queue = new SharedReports(clock);
  const make = () => {
    clock.busyMs += REPORT_MS;
    return "";
  };
  const ask = async (key: string) => {
    for (;;) await queue.ask(key, make);
  };
  for (let client = 0; client < 8; client++) ask(`state ${client}`);
  await clock.runFor(1000);
  const share = clock.busyMs / clock.nowMs();
  assert.ok(share > 0.1 && share <= 0.25, `${share}`);
});

Deno.test("SharedReports.ask() builds the next report after a failure", async () => {
  const clock = new SimClock();
  const queue = new SharedReports(clock);
  const failing = queue.ask("topics", () => {
    throw new Error("no metadata");
  });
  const next = queue.ask("nodes", () => "here");
  await assert.rejects(clock.settle(failing), /no metadata/);
  assert.equal(await clock.settle(next), "here");
});
