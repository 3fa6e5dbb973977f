# Puts nexus on this machine, and joins it to the cluster that handed this out.
# Used as: sh FILE CODE [--mine]
set -eu

cluster="@NODE@" url="@URL@"

fail() {
  echo "nexus: $*" >&2
  exit 1
}

new=""
clean() {
  [ -z "$new" ] || rm -rf "$new"
  # The line has put this script into a file of its own.
  temporary=${TMPDIR:-/tmp}
  case "$0" in "$temporary"/tmp.* | "${temporary%/}"/tmp.*) rm -f "$0" ;; esac
}
trap clean EXIT

code=${1:-}
mine=""
[ "${2:-}" != --mine ] || mine=yes
[ -n "$code" ] || fail "the code is missing: copy the whole line that \`nexus invite\` printed"

here="$(uname -s) $(uname -m)"
case "$here" in
@PROGRAMS@
  *)
    fail "$cluster has the program for @SYSTEMS@, and this machine is $here:
install nexus here as its README says, then type: nexus up --join CODE${mine:+ --mine}"
    ;;
esac

if [ -n "$glibc" ]; then
  have=$(getconf GNU_LIBC_VERSION 2>/dev/null | sed 's/.* //') || have=""
  [ -n "$have" ] || fail "the program of $cluster needs glibc $glibc, and this system has none"
  oldest=$(printf '%s\n%s\n' "$glibc" "$have" | sort -V | head -n 1)
  [ "$oldest" = "$glibc" ] || fail "the program of $cluster needs glibc $glibc, and this system has
$have: install a package of nexus that is built for older systems, then type:
nexus up --join CODE${mine:+ --mine}"
fi

if command -v nexus >/dev/null 2>&1; then
  runs=0
  nexus status >/dev/null 2>&1 || runs=$?
  # 4: it runs, and has no majority.
  [ "$runs" != 0 ] && [ "$runs" != 4 ] || fail "a node runs on this machine already. To
bring it into the cluster of $cluster: nexus down, then
nexus up --join CODE${mine:+ --mine} @SEEDS@"
fi

if [ "$(id -u)" = 0 ]; then to=/usr/local/bin; else to="$HOME/.local/bin"; fi
mkdir -p "$to" || fail "$to cannot be made"
new=$(mktemp -d "$to/.nexus.XXXXXX") || fail "$to cannot be written"

echo "Fetching nexus from $cluster ..." >&2
if command -v curl >/dev/null 2>&1; then
  curl -f --progress-bar -o "$new/program.gz" "$url/program/$program" || broken=yes
else
  wget -O "$new/program.gz" "$url/program/$program" || broken=yes
fi
[ -z "${broken:-}" ] || fail "the program did not arrive whole: paste the line again. If that does
not help, look whether the disk is full, and whether $cluster is awake"
gzip -dc "$new/program.gz" >"$new/program.tar" || fail "$to has no room for the program"
# Before version 15, macOS has only shasum.
if command -v sha256sum >/dev/null 2>&1; then sum=sha256sum; else sum="shasum -a 256"; fi
found=$($sum <"$new/program.tar") || fail "cannot verify the download: install sha256sum or shasum"
[ "${found%% *}" = "$hash" ] || fail "what arrived is not what $cluster sent: paste the line again"
tar -xf "$new/program.tar" -C "$new" || fail "$to has no room for the program"
rm "$new/program.gz" "$new/program.tar"
# macOS records the Local Network permission under the identifier. The linker's signature also runs.
if [ "${here%% *}" = Darwin ]; then
  codesign --force --sign - --identifier lan.nexus.node "$new/nexus" || true
fi
mv -f "$new"/nexus* "$to/"

case ":$PATH:" in
  *":$to:"*) nexus=nexus ;;
  *) nexus="$to/nexus" ;;
esac
"$to/nexus" up --detach --join "$code" ${mine:+--mine} @SEEDS@ ||
  fail "nexus is in $to, and has not joined. To try
again: $nexus up --detach --join CODE${mine:+ --mine} @SEEDS@"

echo "
This machine is in the cluster of $cluster. What next:
  $nexus install           connects Claude Code, Codex and Cursor
  $nexus open              shows everything in a browser
To start nexus at each login from now on:
  $nexus down; $nexus service install" >&2
