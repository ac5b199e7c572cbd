/**
 * The call table of the reports of lag.
 *
 * @module
 */

import { type Calls, type CallTable, FREE } from "../../calls/mod.ts";
import type { ConsumerReports } from "./consumer_reports.ts";
import {
  redactedTransactions,
  visibleGroups,
  visibleInspection,
  visibleLagHistory,
  visibleOpenTransactions,
} from "./visible_reports.ts";

/** The calls of {@link ConsumerReports}. */
export type ConsumerReportCalls = Omit<Calls<ConsumerReports>, "lags">;

/** The call table of the reports of lag. */
export const CONSUMER_REPORT_CALLS: CallTable<ConsumerReportCalls> = {
  groupReports: {
    async run({ acls, api }, name) {
      if (name === undefined) acls.loggedIn();
      else acls.group("describe", name);
      return visibleGroups(acls, await api.groupReports(name));
    },
    cost: FREE,
  },
  groupPage: {
    async run({ acls, api }, query) {
      acls.loggedIn();
      const isTopicVisible = query.topic === undefined || acls.canDescribeTopic(query.topic);
      const matches = (name: string) =>
        isTopicVisible && (query.matches?.(name) ?? true) && acls.canDescribeGroup(name);
      const page = await api.groupPage({ ...query, matches });
      return { ...page, reports: visibleGroups(acls, page.reports) };
    },
    cost: FREE,
  },
  inspectGroup: {
    async run({ acls, api }, name) {
      acls.group("describe", name);
      const report = await api.inspectGroup(name);
      return report && visibleInspection(acls, report);
    },
    cost: FREE,
  },
  lagHistory: {
    async run({ acls, api }, ...args) {
      acls.loggedIn();
      return visibleLagHistory(acls, await api.lagHistory(...args));
    },
    cost: FREE,
  },
  queueHistory: {
    needs(acls, { queue, topic }) {
      acls.group("describe", queue);
      acls.topic("describe", topic);
    },
    cost: FREE,
  },
  openTransactions: {
    async run({ acls, api }) {
      acls.cluster("describe");
      return visibleOpenTransactions(acls, await api.openTransactions());
    },
    cost: FREE,
  },
  transactionsToCheck: {
    async run({ acls, api }, options) {
      acls.cluster("describe");
      return redactedTransactions(acls, await api.transactionsToCheck(options));
    },
    cost: FREE,
    isLocalRead: true,
  },
};
