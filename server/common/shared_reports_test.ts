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

Deno.test("SharedReports.request() builds one report for all queued requests, and never returns an older one", async () => {
  const clock = new SimClock();
  const queue = new SharedReports(clock);
  let entries = 0;
  const request = () => queue.request("topics", () => `${entries}`);
  const waiting = [request(), request()];
  entries = 1;
  assert.deepEqual(await clock.settle(Promise.all(waiting)), ["1", "1"]);
  entries = 2;
  assert.equal(await clock.settle(request()), "2");
});

Deno.test("SharedReports leaves most of the time to other work under many requests", async () => {
  const clock = new BusyClock();
  const queue = new SharedReports(clock);
  const make = () => {
    clock.busyMs += REPORT_MS;
    return "";
  };
  const request = async (key: string) => {
    for (;;) await queue.request(key, make);
  };
  for (let client = 0; client < 8; client++) request(`state ${client}`);
  await clock.runFor(1000);
  const share = clock.busyMs / clock.nowMs();
  assert.ok(share > 0.1 && share <= 0.25, `${share}`);
});

Deno.test("SharedReports.request() builds the next report after a failure", async () => {
  const clock = new SimClock();
  const queue = new SharedReports(clock);
  const failing = queue.request("topics", () => {
    throw new Error("no metadata");
  });
  const next = queue.request("nodes", () => "here");
  await assert.rejects(clock.settle(failing), /no metadata/);
  assert.equal(await clock.settle(next), "here");
});
