/**
 * Deno trusts its built-in public CAs (the *root store*) on every connection, in addition to the
 * configured ones. So even in a cluster with a private CA, a certificate from a public CA could
 * pass for a node's. The `walrus` program therefore empties that store, and passes the default CAs
 * explicitly where it wants them.
 *
 * @module
 */

const STORE_VARIABLE = "DENO_TLS_CA_STORE";
const FILE_VARIABLES = ["DENO_CERT", "NODE_EXTRA_CA_CERTS"];
const INVALID_STORE = "walrus-probe";

/**
 * `untouched` in a library or a worker. `loaded` if Deno has used the store first, to download
 * dependencies.
 */
type RootStoreState = "untouched" | "empty" | "loaded";

let state: RootStoreState = "untouched";
let defaults: string[] | undefined;

/** The result of {@link emptyRootStore} in this thread. */
export function rootStoreState(): RootStoreState {
  return state;
}

/**
 * Empties the root store of the process. Deno reads it from the environment once, so call this
 * before any use of TLS.
 */
export function emptyRootStore(): void {
  if (state !== "untouched") return;
  const saved = [STORE_VARIABLE, ...FILE_VARIABLES].map((name) => ({
    name,
    value: Deno.env.get(name),
  }));
  for (const name of FILE_VARIABLES) Deno.env.delete(name);
  state = !isLoaded() && tryLoad("") ? "empty" : "loaded";
  for (const { name, value } of saved) {
    if (value === undefined) Deno.env.delete(name);
    else Deno.env.set(name, value);
  }
}

/**
 * Returns whether Deno has already loaded its store of root CAs, as it does to download
 * dependencies. To find out, this selects a store with an invalid name and creates an HTTP client.
 * That succeeds only if a store is loaded already.
 *
 * A compiled executable skips the test and returns false. It downloads nothing, and there a failed
 * test would break every later `fetch` and TLS connection.
 */
function isLoaded(): boolean {
  return !Deno.build.standalone && tryLoad(INVALID_STORE);
}

function tryLoad(store: string): boolean {
  Deno.env.set(STORE_VARIABLE, store);
  try {
    Deno.createHttpClient({}).close();
    return true;
  } catch {
    return false;
  }
}

/**
 * Returns the CAs that Deno trusts by default, in PEM format. Throws if the file in `DENO_CERT` is
 * unreadable.
 */
export function defaultAuthorities(): readonly string[] {
  return defaults ??= loadDefaults();
}

function loadDefaults(): string[] {
  const path = Deno.env.get("DENO_CERT");
  const all = [...process.getBuiltinModule("node:tls").getCACertificates("default")];
  if (path) all.push(Deno.readTextFileSync(path));
  // Deno skips a malformed CA in its own store, but not in a connection's.
  return areValid(all) ? all : all.filter((pem) => areValid([pem]));
}

function areValid(caCerts: string[]): boolean {
  try {
    Deno.createHttpClient({ caCerts }).close();
    return true;
  } catch {
    return false;
  }
}
