#!/bin/sh
# Installs nexus on Linux or macOS from a release, after verifying the archive's checksum.
set -eu

# ops/package fills this in.
RELEASE_URL=""

usage() {
  cat <<'TEXT'
usage: sh install.sh [--from URL|DIR] [--to DIR]

  --from  location of the archives and SHA256SUMS [default: this script's release]
  --to    folder for the binaries [default: ~/.local/bin, or /usr/local/bin for root]
TEXT
}

fail() {
  echo "nexus: $*" >&2
  exit 1
}

has() { command -v "$1" >/dev/null 2>&1; }

detect_platform() {
  processor=$(uname -m)
  case "$(uname -s)" in
    Linux) system=linux ;;
    Darwin)
      system=macos
      # A shell under Rosetta reports an Intel processor.
      [ "$(sysctl -n hw.optional.arm64 2>/dev/null)" != 1 ] || processor=arm64
      ;;
    MINGW* | MSYS* | CYGWIN*)
      fail "a node cannot run on Windows: run this script in WSL 2, or take nexus-client.exe" \
        "from the release's zip file"
      ;;
    *) fail "there is no package for $(uname -s): build nexus from its source" ;;
  esac
  [ "$processor" != arm64 ] || processor=aarch64
}

# Copies the release's file $1 into the staging folder.
download() {
  if [ "${from#*://}" = "$from" ]; then
    cp "$from/$1" "$staging/$1"
  elif has curl; then
    curl -fsSL --retry 3 --proto-redir =https -o "$staging/$1" "$from/$1"
  elif has wget; then
    wget -q -O "$staging/$1" "$from/$1"
  else
    fail "cannot download nexus: install curl or wget"
  fi || fail "cannot download $from/$1: check the address and the free disk space, then try again"
}

select_archive() {
  pattern="^[0-9a-f]{64}  nexus-[^/ ]+-$system-$processor(-glibc2\.[0-9]+)?\.tar\.gz\$"
  line=$(grep -E "$pattern" "$staging/SHA256SUMS" | head -n 1)
  [ -n "$line" ] || fail "$from has no archive for $system-$processor: build nexus from its source"
  checksum=${line%% *} archive=${line##* }
}

check_glibc() {
  needed=${archive##*-glibc2.}
  needed=${needed%%.*}
  found=$(getconf GNU_LIBC_VERSION 2>/dev/null | cut -d . -f 2)
  [ "${found:-0}" -ge "$needed" ] || fail "the package needs glibc 2.$needed, but this system" \
    "has ${found:+2.}${found:-none}: build nexus from its source"
}

verify_archive() {
  # Before version 15, macOS has only shasum.
  if has sha256sum; then set -- sha256sum; else set -- shasum -a 256; fi
  found=$("$@" <"$staging/$archive") || fail "cannot verify $archive: install sha256sum or shasum"
  [ "${found%% *}" = "$checksum" ] \
    || fail "$archive has the wrong checksum, so nothing was installed: download it again"
}

# An older version may be unable to open the data folder.
refuse_downgrade() {
  installed=$("$to/nexus" --version 2>/dev/null) || return 0
  newest=$(printf '%s\n' "${version#nexus }" "${installed#nexus }" \
    | sort -s -t . -k 1,1nr -k 2,2nr -k 3,3nr | head -n 1)
  [ "$newest" = "${version#nexus }" ] \
    || fail "$installed is installed, and is newer than $version: to downgrade, delete $to/nexus"
}

install_binaries() {
  tar -xzf "$staging/$archive" -C "$staging" --strip-components=1 \
    || fail "cannot unpack $archive: is $to full?"
  # macOS records the Local Network permission under the identifier.
  if [ "$system" = macos ]; then
    codesign --force --sign - --identifier lan.nexus.node "$staging/nexus" || true
  fi
  version=$("$staging/nexus" --version) \
    || fail "the binary in $archive does not run on this machine: build nexus from its source"
  refuse_downgrade
  # A running binary can be replaced only by a rename.
  mv -f "$staging/nexus-client" "$staging/nexus-hook" "$staging/nexus" "$to/"
}

main() {
  from=$RELEASE_URL to="" next=setup
  while [ $# -gt 0 ]; do
    case "$1" in
      --from) from=${2:?--from needs a URL or a folder} ;;
      --to) to=${2:?--to needs a folder} ;;
      -h | --help) usage && exit 0 ;;
      *) usage >&2 && exit 2 ;;
    esac
    shift 2
  done
  [ -n "$from" ] || fail "this script belongs to no published release: pass --from URL or DIR"
  if [ "$(id -u)" = 0 ]; then to=${to:-/usr/local/bin}; else to=${to:-$HOME/.local/bin}; fi
  detect_platform
  if [ -e "$to/nexus" ]; then
    # Other projects have this name too.
    LC_ALL=C grep -qF NEXUS_ROOT "$to/nexus" \
      || fail "$to/nexus is another program: choose a different folder with --to"
    next=restart
  fi
  staging=$(mkdir -p "$to" && mktemp -d "$to/.nexus.XXXXXX") \
    || fail "cannot write to $to: choose a different folder with --to"
  trap 'rm -rf "$staging"' EXIT
  trap 'exit 1' HUP INT TERM

  download SHA256SUMS
  select_archive
  [ "$system" != linux ] || check_glibc
  echo "Downloading $archive ..." >&2
  download "$archive"
  verify_archive
  install_binaries

  echo "Installed $version in $to." >&2
  if [ "$(command -v nexus)" = "$to/nexus" ]; then
    echo "Next, run: nexus $next" >&2
  else
    echo "Add $to to the start of your PATH, then run: nexus $next" >&2
  fi
}

# The call comes last, so that a truncated download of this script does nothing.
main "$@"
