/**
 * Reports expiring certificates and temporary access that is still granted, for `check`.
 *
 * @module
 */

import { suggestCommand } from "../../world/mod.ts";
import {
  aclsText,
  ANONYMOUS,
  type ClusterProblem,
  listNames,
  NAMED_MAX,
  resourceText,
  spanText,
} from "../common/mod.ts";
import { LOGIN_SOURCES, type MetadataState } from "../metadata/mod.ts";

const DAY_MS = 86_400_000;
/**
 * Remaining validity below which a certificate is reported. The alert `WalrusCertificateExpiring`
 * uses the same.
 */
const CERTIFICATE_LEFT_MS_MIN = 21 * DAY_MS;
/** Maximum number of resources that the note about unauthenticated access names. */
const PUBLIC_RESOURCES_MAX = 20;

/** Access that is usually meant to last only for a migration or a password rotation. */
export interface AccessReport {
  /** The principals whose ACLs currently give access to unauthenticated clients. */
  readonly publicPrincipals: readonly string[];
  /** Their ACLs as text, one entry for each resource. Any client can read them in its session. */
  readonly publicAcls?: { readonly first: readonly string[]; readonly total: number };
  /** Number of users whose old password is still valid. */
  readonly oldPasswords: number;
  /** The first few of those users. Empty if the caller may not see user names. */
  readonly oldPasswordUsers: readonly string[];
  /** The nodes, grouped by their settings for external logins. */
  readonly loginSources?: readonly {
    readonly sources: string;
    readonly nodes: readonly number[];
  }[];
  readonly hasOnlyExternalLogins?: boolean;
}

/** Builds the report. */
export function accessReport({ nodes, users }: MetadataState): AccessReport {
  const { acls, byName } = users;
  const bySources = Map.groupBy(nodes.values(), ({ settings }) => settings?.[LOGIN_SOURCES] ?? "");
  const rotating = byName.values().filter(({ old }) => old !== null).toArray();
  const open = Map.groupBy(acls.get(ANONYMOUS) ?? [], resourceText);
  return {
    publicPrincipals: [ANONYMOUS].filter((name) => acls.has(name)),
    publicAcls: {
      first: open.values().take(PUBLIC_RESOURCES_MAX).map(aclsText).toArray(),
      total: open.size,
    },
    loginSources: Array.from(
      bySources,
      ([sources, all]) => ({ sources, nodes: all.map(({ id }) => id) }),
    ),
    hasOnlyExternalLogins: users.hasExternalLogins && byName.size === 0,
    oldPasswords: rotating.length,
    oldPasswordUsers: rotating.slice(0, NAMED_MAX).map(({ name }) => name),
  };
}

/** Returns notes for access without a login, and for unfinished password rotations. */
export function accessProblems(report: AccessReport): ClusterProblem[] {
  const { oldPasswords: total, oldPasswordUsers: names } = report;
  const problems: ClusterProblem[] = [];
  const { publicAcls = { first: [], total: 0 }, publicPrincipals } = report;
  if (publicPrincipals.length > 0) {
    const principals = publicPrincipals.join(" and ");
    const open = listNames(publicAcls.first, {
      max: PUBLIC_RESOURCES_MAX,
      total: publicAcls.total,
    });
    problems.push({
      severity: "note",
      text: `unauthenticated clients have access through the ACLs of ${principals}: ${open}`,
      advice:
        "When all clients authenticate, list the ACLs with walrus cli users list, and remove each, as in: " +
        suggestCommand("walrus cli revoke", [ANONYMOUS, "read", "topic", "NAME"]),
    });
  }
  if (total > 0) {
    const users = total === 1 ? "1 user" : `${total} users`;
    const listed = names.length > 0 ? `: ${listNames(names, { total })}` : "";
    const name = names.length === 1 ? names[0]! : "NAME";
    problems.push({
      severity: "note",
      text: `the old password is still valid for ${users}${listed}`,
      advice: "When all clients use the new password, run: " +
        suggestCommand("walrus cli users password", [name, { "--discard-old": true }]),
    });
  }
  return problems;
}

/**
 * Reports nodes that reject a login which others accept, and a closed cluster that has lost its
 * logins.
 */
export function loginProblems(
  { hasOnlyExternalLogins, loginSources = [] }: AccessReport,
): ClusterProblem[] {
  if (loginSources.length > 1) {
    const lists = loginSources.map(({ nodes, sources }) =>
      `${sources || "only passwords"} on node ${nodes.join(" and ")}`
    );
    // A note, because a rolling restart that changes the flags waits for `check` after each node.
    return [{
      severity: "note",
      text: `the nodes accept different logins: ${lists.join("; ")}`,
      advice: "Restart the nodes with the same --oidc-* and --tls-client-* flags",
    }];
  }
  if (!hasOnlyExternalLogins || loginSources[0]?.sources !== "") return [];
  return [{
    severity: "warning",
    text:
      "the cluster requires a login, but has no users, and no node accepts tokens or certificates",
    advice:
      "Restart the nodes with their earlier flags, or run: walrus cli --data-dir <path> users add <name>",
  }];
}

/** Reports a node whose TLS certificate has expired or expires soon. */
export function certificateProblems(
  { certificateLeftMs: leftMs, id }: { certificateLeftMs: number | null; id: number },
): ClusterProblem[] {
  if (leftMs === null || leftMs >= CERTIFICATE_LEFT_MS_MIN) return [];
  const span = leftMs < 2 * DAY_MS ? spanText(leftMs) : `${Math.floor(leftMs / DAY_MS)} days`;
  const state = leftMs > 0 ? `expires in ${span}` : "has expired, so new connections fail";
  return [{
    severity: leftMs > 0 ? "note" : "error",
    text: `the TLS certificate of node ${id} ${state}`,
    advice:
      "Renew it, or the CA in its chain that expires first. See docs/operating/runbooks/nodes.md#certificate-expiring",
  }];
}
