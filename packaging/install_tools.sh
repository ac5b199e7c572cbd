#!/usr/bin/env bash
# Downloads the pinned inputs of a release into the given directory. `deno task release` calls it. Requires Debian 12 on
# x86-64, with micromamba and npm. It installs nothing on the host.
#
#   gcc/                  compilers for both architectures, with an old glibc to link the shim against
#   bin/nfpm              builds the .deb and .rpm files
#   <arch>/deno           the runtime
#   <arch>/build/         static libraries and their headers
#   <arch>/image/         the packages that the image's files come from
#   <arch>/*.deb.d/       the package files of these two directories
#   <arch>/liburing/      only liburing.a, so that the shim's linker doesn't find Debian's glibc
set -euo pipefail
umask 022

readonly CONDA=(
  gcc_impl_linux-{64,aarch64}='14.3.0=*_18'
  binutils_impl_linux-{64,aarch64}=2.45.1
  sysroot_linux-{64,aarch64}='2.28=*_9' # conda-forge has no 2.27, so a test checks the shim's symbol versions
  go=1.26.3 _go_select='*=nocgo'
)
readonly NFPM=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.46.3
readonly GLIBC=2.36-9+deb12u15 LIBGCC=12.2.0-14+deb12u1 KERNEL_HEADERS=6.1.4-1cross1
readonly BUILD=("libc6-dev=$GLIBC" liburing-dev=2.3-3 libzstd-dev=1.5.4+dfsg2-5+deb12u1)
readonly IMAGE=(
  "libc6=$GLIBC" "libgcc-s1=$LIBGCC" "gcc-12-base=$LIBGCC"
  base-files=12.4+deb12u15
  busybox=1:1.35.0-4+deb12u1+b1
  ca-certificates=20250419~deb12u2
)

readonly tools=${1:?usage: install_tools.sh DIRECTORY DENO-VERSION} deno=$2
stamp="$(sha256sum <"$0") $deno"
mkdir -p "$tools"
cd "$tools"
[ "$(cat stamp 2>/dev/null)" != "$stamp" ] || exit 0
rm -rf stamp gcc bin apt x86_64 aarch64

# Uses the host's package sources with separate state, so that the host needs no foreign architecture.
apt_for() {
  apt-get -qq -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o "Dir::State::Lists=$tools/apt" \
    -o Dir::State::Status=/dev/null -o "Dir::Cache=$tools/apt" -o "APT::Sandbox::User=$(id -un)" "${@:2}"
}

# extract DIRECTORY DEBIAN-ARCH PACKAGE…
extract() {
  mkdir -p "$1.deb.d"
  (cd "$1.deb.d" && apt_for "$2" download "${@:3}") || {
    echo "Debian's mirrors drop a version when an update replaces it. If a version was not found," \
      "look up the new one with 'apt-cache policy' on Debian 12, and pin it in $0." >&2
    exit 1
  }
  for file in "$1".deb.d/*.deb; do dpkg-deb --extract "$file" "$1"; done
}

# download ARCH DEBIAN-ARCH NPM-ARCH
download() {
  mkdir -p apt/partial
  apt_for "$2" update
  extract "$1/build" "$2" "${BUILD[@]}" "linux-libc-dev-$2-cross=$KERNEL_HEADERS"
  extract "$1/image" "$2" "${IMAGE[@]}"
  install -D -t "$1/liburing" "$1/build/usr/lib/$1-linux-gnu/liburing.a"
  local tarball
  tarball=$(npm pack --loglevel=error "@deno/linux-$3-glibc@$deno")
  tar -xf "$tarball" -C "$1" --strip-components=1 package/deno
  rm -r "$tarball" apt
}

micromamba create --quiet --yes --prefix "$tools/gcc" --override-channels --channel conda-forge "${CONDA[@]}"
# These compilers would add their own directory to the library search path of each output.
sed -i -E 's/-rpath [^ }]+//' gcc/lib/gcc/*/*/specs
download x86_64 amd64 x64
download aarch64 arm64 arm64
env -u GOROOT GOBIN="$tools/bin" GOTOOLCHAIN=local CGO_ENABLED=0 gcc/bin/go install "$NFPM"
echo "$stamp" >stamp
