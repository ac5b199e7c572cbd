/**
 * The settings of `walrus serve` for logins with identities from outside the cluster.
 *
 * @module
 */

import { resolve } from "node:path";
import {
  choice,
  type ClientCertificateConfig,
  defineSettings,
  flagOf,
  GROUP_PREFIX,
  isSecureUrl,
  type IssuerConfig,
  milliseconds,
  type Setting,
  type SettingValues,
  stringType,
  valueOf,
} from "../../server/common/mod.ts";
import { withoutUrlSecrets } from "../../world/mod.ts";
import { UsageError } from "../common/mod.ts";

const ISSUER_NAME_DEFAULT = "oidc";

/** A setting with values for all issuers, or with `NAME=` for one. */
const PER_ISSUER = {
  hasFlag: true,
  type: { ...stringType("a comma-separated list of [NAME=]VALUE", () => true), name: "list" },
  default: "",
} as const;

/** The login settings. Each has a flag and an environment variable. */
export const LOGIN_SETTINGS = defineSettings("process", {
  issuer: {
    ...PER_ISSUER,
    name: "oidc.issuer",
    description:
      "URL of an OpenID Connect provider whose tokens are accepted. NAME is the prefix of its principals, and defaults to oidc.",
  },
  audience: {
    ...PER_ISSUER,
    name: "oidc.audience",
    description: "Value that a token's aud claim must contain. Required with an issuer.",
  },
  userClaim: {
    ...PER_ISSUER,
    name: "oidc.user.claim",
    default: "sub",
    description: "Path of the claim that names the user.",
  },
  groupsClaim: {
    ...PER_ISSUER,
    name: "oidc.groups.claim",
    default: "groups",
    description: "Path of the claim that lists the user's groups, such as realm_access.roles.",
  },
  ca: {
    ...PER_ISSUER,
    name: "oidc.ca",
    description: "File with the CA that signed the provider's certificate.",
  },
  keys: {
    ...PER_ISSUER,
    name: "oidc.keys",
    description: "URL or file of the provider's key set (JWKS). By default it is discovered.",
  },
  providerTokenFile: {
    ...PER_ISSUER,
    name: "oidc.provider.token.file",
    description: "File with a bearer token for fetching the keys, which Kubernetes requires.",
  },
  clockSkewMs: {
    name: "oidc.clock.skew",
    hasFlag: true,
    type: milliseconds(0, 3_600_000),
    default: 30_000,
    description: "Time for which a token is accepted before and after its validity.",
  },
  clientId: {
    ...PER_ISSUER,
    name: "oidc.client.id",
    description: "Client id for the console's single sign-on. Requires --oidc-console-url.",
  },
  clientSecretFile: {
    ...PER_ISSUER,
    name: "oidc.client.secret.file",
    description: "File with that client's secret, if it has one.",
  },
  consoleUrl: {
    ...PER_ISSUER,
    name: "oidc.console.url",
    description:
      "URL of the console in a browser. The redirect URI is v1/sign-on-callback below it.",
  },
  sessionMs: {
    name: "oidc.session.lifetime",
    hasFlag: true,
    type: milliseconds(1000, 86_400_000),
    default: 3_600_000,
    description: "Time after which the console repeats the sign-on.",
  },
  cliClientId: {
    ...PER_ISSUER,
    name: "oidc.cli.client.id",
    description: "Id of a public client with the device flow, for walrus cli login.",
  },
  scopes: {
    ...PER_ISSUER,
    name: "oidc.scopes",
    default: "profile,email",
    description: "Scopes that the console and the CLI request, in addition to openid.",
  },
  clientCa: {
    name: "tls.client.ca",
    hasFlag: true,
    type: stringType("a path", () => true),
    default: "",
    description: "File with the CAs whose client certificates are logins. Requires --tls-cert.",
  },
  clientAuth: {
    name: "tls.client.auth",
    hasFlag: true,
    type: choice("requested", "required"),
    default: "requested",
    description: "Whether a client needs a certificate even if it has a password or a token.",
  },
  clientPrincipal: {
    name: "tls.client.principal",
    hasFlag: true,
    type: choice("subject", "cn", "uri"),
    default: "subject",
    description: "Part of a client certificate that is its principal.",
  },
});

/** The settings that only one issuer may get. */
const FOR_ONE_ISSUER: readonly Setting[] = [
  LOGIN_SETTINGS.providerTokenFile,
  LOGIN_SETTINGS.clientId,
  LOGIN_SETTINGS.cliClientId,
];

/** Returns the settings for client certificates, if those are enabled. @throws {UsageError} */
export function clientCertificatesOf(values: SettingValues): ClientCertificateConfig | undefined {
  const { clientAuth, clientCa, clientPrincipal } = LOGIN_SETTINGS;
  if (values[clientCa.name] === "") throw new UsageError("--tls-client-ca has an empty value.");
  if (clientCa.name in values) {
    return {
      field: valueOf(clientPrincipal, values),
      isRequired: valueOf(clientAuth, values) === "required",
    };
  }
  const given = [clientAuth, clientPrincipal].find(({ name }) => name in values);
  if (given) throw new UsageError(`${flagOf(given)} requires --tls-client-ca <path>.`);
}

/** Returns the configured issuers. @throws {UsageError} */
export function issuersOf(values: SettingValues): IssuerConfig[] {
  const issuers = itemsOf(LOGIN_SETTINGS.issuer, values).map((
    { name = ISSUER_NAME_DEFAULT, value },
  ) => ({ name, url: value }));
  const names = issuers.map(({ name }) => name);
  if (new Set([...names, ...issuers.map(({ url }) => url)]).size < 2 * issuers.length) {
    throw new UsageError(
      "Each issuer needs its own name and URL: use --oidc-issuer NAME=URL,NAME=URL.",
    );
  }
  if (names.some((name) => `${name}:` === GROUP_PREFIX)) {
    throw new UsageError("The issuer name group is reserved: choose another.");
  }
  for (const setting of Object.values<Setting>(LOGIN_SETTINGS)) {
    if (setting.name.startsWith("oidc.")) checkNames(setting, { names, values });
  }
  for (const setting of [LOGIN_SETTINGS.clientId, LOGIN_SETTINGS.cliClientId]) {
    if (itemsOf(setting, values).length > 1) {
      throw new UsageError(`${flagOf(setting)} has several values: specify one.`);
    }
  }
  return issuers.map((issuer) => issuerOf(issuer, values));
}

/** ⛔ A setting without its issuer is an error. The operator believes that the cluster is closed. */
function checkNames(
  setting: Setting,
  { names, values }: { names: string[]; values: SettingValues },
): void {
  for (const { name } of itemsOf(setting, values)) {
    if (name === undefined ? names.length === 0 : !names.includes(name)) {
      throw new UsageError(
        `${flagOf(setting)} requires --oidc-issuer ${name ? `${name}=` : ""}<url>.`,
      );
    }
    if (name === undefined && names.length > 1 && FOR_ONE_ISSUER.includes(setting)) {
      throw new UsageError(
        `${flagOf(setting)} must not apply to several issuers: prefix its value with NAME=.`,
      );
    }
  }
}

function issuerOf(
  { name, url }: { name: string; url: string },
  values: SettingValues,
): IssuerConfig {
  const all = (setting: Setting) => {
    const byName = Map.groupBy(itemsOf(setting, values), (item) => item.name);
    return (byName.get(name) ?? byName.get(undefined) ?? []).map(({ value }) => value);
  };
  const one = (setting: Setting) => {
    if (all(setting).length <= 1) return all(setting)[0];
    throw new UsageError(
      `${flagOf(setting)} has several values for the issuer ${name}: specify one.`,
    );
  };
  const file = (setting: Setting) => one(setting) && resolve(one(setting)!);
  const { audience, ca, clockSkewMs, groupsClaim, issuer, keys, providerTokenFile, userClaim } =
    LOGIN_SETTINGS;
  if (all(audience).length === 0) {
    throw new UsageError(
      `The issuer ${name} requires --oidc-audience. Without it, a token for any other application could log in.`,
    );
  }
  const { clientSecretFile, consoleUrl, scopes: scopeList, sessionMs } = LOGIN_SETTINGS;
  const clientId = one(LOGIN_SETTINGS.clientId);
  const cliClientId = one(LOGIN_SETTINGS.cliClientId);
  const scopes = [
    ...new Set([
      "openid",
      ...all(scopeList).length > 0 ? all(scopeList) : scopeList.default.split(","),
    ]),
  ].join(" ");
  // Allow an `http:` issuer URL, as AD FS has, if it only serves as a name in tokens. That is so if
  // the signing keys are configured and no client id is, because nothing is then fetched from the
  // URL.
  const isOnlyName = one(keys) !== undefined && (clientId ?? cliClientId) === undefined &&
    isSecureUrl(url.replace(/^http:/, "https:"));
  return {
    name,
    url: isOnlyName ? url : secureUrl(issuer, url),
    audiences: all(audience),
    userClaim: one(userClaim) ?? userClaim.default,
    groupsClaim: one(groupsClaim) ?? groupsClaim.default,
    clockSkewMs: valueOf(clockSkewMs, values),
    keys: one(keys)?.includes("://") ? secureUrl(keys, one(keys)!) : file(keys),
    caFile: file(ca),
    providerTokenFile: file(providerTokenFile),
    deviceFlow: cliClientId === undefined ? undefined : { clientId: cliClientId, scopes },
    signOn: clientId === undefined ? undefined : {
      clientId,
      scopes,
      secretFile: file(clientSecretFile),
      consoleUrl: consoleUrlOf(one(consoleUrl)),
      sessionMs: valueOf(sessionMs, values),
    },
  };
}

function consoleUrlOf(text: string | undefined): string {
  if (text === undefined) {
    throw new UsageError(
      "--oidc-client-id requires --oidc-console-url <url>, the console's address in a browser.",
    );
  }
  const { origin, pathname } = new URL(secureUrl(LOGIN_SETTINGS.consoleUrl, text));
  return origin + pathname.replace(/\/?$/, "/");
}

function itemsOf(
  setting: Setting,
  values: SettingValues,
): { name: string | undefined; value: string }[] {
  return (values[setting.name]?.split(",") ?? []).map((item) => {
    const [, name, value] = /^(?:([\w-]{1,32})=)?(.*)$/s.exec(item.trim())!;
    if (value) return { name, value };
    throw new UsageError(`${flagOf(setting)} has an empty value.`);
  });
}

function secureUrl(setting: Setting, url: string): string {
  if (isSecureUrl(url)) return url;
  const exception = setting === LOGIN_SETTINGS.issuer
    ? ", or with --oidc-keys and without sign-on"
    : "";
  const shownUrl = withoutUrlSecrets(url);
  const flag = flagOf(setting);
  throw new UsageError(
    `Invalid ${flag} ${shownUrl}: expected an https URL without credentials. http is allowed only on loopback${exception}.`,
  );
}
