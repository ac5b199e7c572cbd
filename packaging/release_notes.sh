#!/usr/bin/env bash
# release_notes.sh VERSION: prints that version's section of the changelog, and a link to its test results.
# Run it in the repository's root.
set -euo pipefail

notes=$(awk -v version="$1" '/^## / { is_selected = ($2 == version); next } is_selected' CHANGELOG.md)
if [ -z "$notes" ]; then
  echo "CHANGELOG.md has no section for $1. Add the heading \"## $1 (DATE)\"." >&2
  exit 1
fi
printf '%s\n' "$notes"
# GitHub Actions sets both variables. Elsewhere, the link is relative to the repository's root.
root=${GITHUB_REPOSITORY:+${GITHUB_SERVER_URL:?}/$GITHUB_REPOSITORY/blob/v$1/}
printf '\n[Results of the nightly tests](%sdocs/internals/testing.md#recorded-results)\n' "$root"
