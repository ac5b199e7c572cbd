/**
 * Generates the software bill of materials of a release, in CycloneDX 1.6. A scanner can't do this,
 * because bundling and static linking remove the package metadata.
 *
 * @module
 */

import { VERSION } from "../../cli/common/version.ts";
import { bundledPackages, licenceOf } from "../notice.ts";
import { TOOLS } from "../target.ts";
import { mustRun } from "../tools.ts";

const TIMEOUT_MS = 30_000;
/** The Debian packages whose files are in a release. Both architectures have the same versions. */
const DEBIAN_PACKAGES = [
  { name: "liburing-dev", folder: "build", licence: "MIT" },
  { name: "libzstd-dev", folder: "build", licence: "BSD-3-Clause" },
  { name: "libc6-dev", folder: "build", licence: "LGPL-2.1-or-later" },
  { name: "libc6", folder: "image", licence: "LGPL-2.1-or-later" },
  { name: "libgcc-s1", folder: "image", licence: "GPL-3.0-or-later WITH GCC-exception-3.1" },
  { name: "base-files", folder: "image", licence: "GPL-2.0-or-later" },
  { name: "busybox", folder: "image", licence: "GPL-2.0-only" },
  { name: "ca-certificates", folder: "image", licence: "MPL-2.0" },
] as const;
const USES = {
  build: "Linked into the shim or the launcher",
  image: "Only in the container image",
};

interface Component {
  name: string;
  version: string;
  purl: string;
  licence: string;
  description: string;
}

/** Returns the bill of materials as JSON. */
export async function billOfMaterials(epochSeconds: number): Promise<string> {
  const { deno, v8 } = Deno.version;
  const components: Component[] = [
    {
      name: "deno",
      version: deno,
      purl: `pkg:cargo/deno@${deno}`,
      licence: "MIT",
      description: "The runtime. Its Rust crates are not listed",
    },
    {
      name: "v8",
      version: v8,
      purl: `pkg:generic/v8@${v8}`,
      licence: "BSD-3-Clause",
      description: "Part of the runtime",
    },
    ...await Promise.all(DEBIAN_PACKAGES.map(debianComponent)),
    ...await npmComponents(),
  ];
  const document = {
    bomFormat: "CycloneDX",
    specVersion: "1.6",
    version: 1,
    metadata: {
      timestamp: new Date(epochSeconds * 1000).toISOString(),
      component: {
        type: "application",
        name: "walrus",
        version: VERSION,
        licenses: [{ expression: "MIT" }],
      },
    },
    components: components.map(({ licence, ...rest }) => ({
      type: "library",
      ...rest,
      licenses: [{ expression: licence }],
    })),
  };
  return `${JSON.stringify(document, null, 2)}\n`;
}

async function debianComponent(
  { folder, licence, name }: typeof DEBIAN_PACKAGES[number],
): Promise<Component> {
  const cwd = `${TOOLS}/x86_64/${folder}.deb.d`;
  const file = [...Deno.readDirSync(cwd)].find((entry) => entry.name.startsWith(`${name}_`))!;
  const args = ["--show", "--showformat=${Version} ${source:Package}", file.name];
  const [version = "", source] = (await mustRun("dpkg-deb", { args, cwd, timeoutMs: TIMEOUT_MS }))
    .split(" ");
  const escapedVersion = encodeURIComponent(version);
  const purl = `pkg:deb/debian/${name}@${escapedVersion}?distro=debian-12&upstream=${source}`;
  return { name, version, purl, licence, description: USES[folder] };
}

async function npmComponents(): Promise<Component[]> {
  return await Promise.all((await bundledPackages()).map(async ({ folder, name, version }) => ({
    name,
    version,
    purl: `pkg:npm/${name.replace("@", "%40")}@${version}`,
    licence: (await licenceOf(folder)).licence,
    description: "Bundled into the program",
  })));
}
