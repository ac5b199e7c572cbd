#!/usr/bin/env bash
# release_notes.sh VERSION: prints that version's section of the changelog.
# Run it in the repository's root.
set -euo pipefail

notes=$(awk -v version="$1" '/^## / { is_selected = ($2 == version); next } is_selected' CHANGELOG.md)
if [ -z "$notes" ]; then
  echo "CHANGELOG.md has no section for $1. Add the heading \"## $1 (DATE)\"." >&2
  exit 1
fi
printf '%s\n' "$notes"
