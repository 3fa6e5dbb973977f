# Installs nexus on this machine, and joins the cluster that served this script.
# Usage: sh FILE CODE [--mine]
set -eu

cluster="@NODE@" url="@URL@"

fail() {
  echo "nexus: $*" >&2
  exit 1
}

new=""
clean() {
  [ -z "$new" ] || rm -rf "$new"
  # The pasted command saved this script in a temporary file.
  temporary=${TMPDIR:-/tmp}
  case "$0" in "$temporary"/tmp.* | "${temporary%/}"/tmp.*) rm -f "$0" ;; esac
}
trap clean EXIT

code=${1:-}
mine=""
[ "${2:-}" != --mine ] || mine=yes
[ -n "$code" ] || fail "the invite code is missing: copy the whole command from \`nexus invite\`"

here="$(uname -s) $(uname -m)"
case "$here" in
@PROGRAMS@
  *)
    fail "$cluster has binaries for @SYSTEMS@, but this machine is $here.
Install nexus here as its README describes, then run: nexus up --join CODE${mine:+ --mine}"
    ;;
esac

if [ -n "$glibc" ]; then
  have=$(getconf GNU_LIBC_VERSION 2>/dev/null | sed 's/.* //') || have=""
  [ -n "$have" ] || fail "the binary of $cluster needs glibc $glibc, but this system has none"
  oldest=$(printf '%s\n%s\n' "$glibc" "$have" | sort -V | head -n 1)
  [ "$oldest" = "$glibc" ] || fail "the binary of $cluster needs glibc $glibc, but this system has
$have. Install a nexus package that is built for older systems, then run:
nexus up --join CODE${mine:+ --mine}"
fi

if command -v nexus >/dev/null 2>&1; then
  runs=0
  nexus status >/dev/null 2>&1 || runs=$?
  # Exit code 4: the node is running, but no majority is reachable.
  [ "$runs" != 0 ] && [ "$runs" != 4 ] || fail "nexus is already running on this machine. To
join the cluster of $cluster, run nexus down, then:
nexus up --join CODE${mine:+ --mine} @SEEDS@"
fi

if [ "$(id -u)" = 0 ]; then to=/usr/local/bin; else to="$HOME/.local/bin"; fi
mkdir -p "$to" || fail "cannot create $to"
new=$(mktemp -d "$to/.nexus.XXXXXX") || fail "cannot write to $to"

echo "Downloading nexus from $cluster ..." >&2
if command -v curl >/dev/null 2>&1; then
  curl -f --progress-bar -o "$new/program.gz" "$url/program/$program" || broken=yes
else
  wget -O "$new/program.gz" "$url/program/$program" || broken=yes
fi
[ -z "${broken:-}" ] || fail "the download failed: run the command again. If it keeps failing,
check that the disk has free space and that $cluster is online"
gzip -dc "$new/program.gz" >"$new/program.tar" || fail "cannot unpack nexus: is $to full?"
# Before version 15, macOS has only shasum.
if command -v sha256sum >/dev/null 2>&1; then sum=sha256sum; else sum="shasum -a 256"; fi
found=$($sum <"$new/program.tar") || fail "cannot verify the download: install sha256sum or shasum"
[ "${found%% *}" = "$hash" ] || fail "the download has the wrong checksum: run the command again"
tar -xf "$new/program.tar" -C "$new" || fail "cannot unpack nexus: is $to full?"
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
  fail "nexus is installed in $to, but the join failed. To try again:
$nexus up --detach --join CODE${mine:+ --mine} @SEEDS@"

echo "
This machine has joined the cluster of $cluster. Next steps:
  $nexus setup    start nexus at each login, connect your coding agents, and open the web UI" >&2
