#!/usr/bin/env bash
# `deno task release:publish`: signs and publishes dist/release. The release workflow calls it, and
# docs/internals/development.md lists its variables. Requires cosign, gh, skopeo, and npm 11.5.1 or later.
set -euo pipefail

version=$(node -p 'require("./deno.json").version')
readonly version tag=${GITHUB_REF_NAME:?only the release workflow can publish}
if [ "$tag" != "v$version" ]; then
  echo "The tag is $tag, but deno.json has version $version. Tag the commit as v$version." >&2
  exit 1
fi
is_prerelease=false npm_tag=latest
if [[ $version == *-* ]]; then is_prerelease=true npm_tag=next; fi
temporary=$(mktemp -d)
trap 'rm -r "$temporary"' EXIT
bash packaging/release_notes.sh "$version" >"$temporary/notes.md"

cd dist/release
sha256sum --check --strict SHA256SUMS
cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
# The release stays a draft until all uploads have succeeded.
gh release create "$tag" --draft --verify-tag --prerelease="$is_prerelease" --notes-file "$temporary/notes.md" ./*

if [ -n "${IMAGE:-}" ]; then
  export DOCKER_CONFIG=$temporary REGISTRY_AUTH_FILE=$temporary/config.json
  skopeo login --username "${REGISTRY_USER:?}" --password-stdin "${IMAGE%%/*}" <<<"${REGISTRY_TOKEN:?}"
  skopeo copy --all --preserve-digests --digestfile "$temporary/digest" \
    "oci-archive:walrus-$version-oci.tar" "docker://$IMAGE:$version"
  cosign sign --yes "$IMAGE@$(cat "$temporary/digest")"
else
  echo "::warning::The image was not pushed, because IMAGE is not set."
fi

# Trusted publishing: npm exchanges the workflow's OIDC token for a short-lived token of each package.
if [ "${PUBLISH_TO_NPM:-}" = true ]; then
  for tarball in ./*.tgz; do
    [ "$tarball" != "./walrus-chart-$version.tgz" ] || continue
    npm publish --access public --tag "$npm_tag" "$tarball"
  done
else
  echo "::warning::The npm packages were not published, because PUBLISH_TO_NPM is not true."
fi

gh release edit "$tag" --draft=false
