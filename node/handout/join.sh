# Installs nexus on this machine, and joins the cluster that served this script.
# Usage: NEXUS_FROM=ADDRESS:PORT sh FILE CODE [--mine]
set -eu

cluster="@NODE@" url="http://${NEXUS_FROM:-}"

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

system=$(uname -s) processor=$(uname -m)
# A terminal that runs under Rosetta reports an Intel processor.
if [ "$system" = Darwin ] && [ "$(sysctl -n sysctl.proc_translated 2>/dev/null)" = 1 ]; then
  processor=arm64
fi
here="$system $processor"
case "$here" in
  "Darwin arm64") target=macos-aarch64 ;;
  "Darwin x86_64") target=macos-x86_64 ;;
  "Linux aarch64" | "Linux x86_64") target=linux-$processor ;;
  MINGW* | MSYS* | CYGWIN*)
    fail "a node cannot run directly on Windows: paste the command into WSL 2.
To connect agents without WSL, use nexus-client.exe from nexus-@VERSION@-windows-x86_64.zip
with a token. To create the token, run this on $cluster: nexus token create NAME --lan"
    ;;
  *) target="" ;;
esac

# Fails with the reason $1, and the ways to get a binary.
no_binary() {
  text="$1.
Install nexus here as its README describes, then run: nexus join CODE${mine:+ --mine}"
  [ -n "$target" ] || fail "$text"
  fail "$text
Or get nexus-@VERSION@-$target*.tar.gz and SHA256SUMS from the release, or build them with
\`ops/package --target $target\`. Put both into programs/ in the data folder of $cluster
(on Linux, ~/.local/share/n2n-nexus by default), and run \`nexus invite\` again."
}
damaged() { no_binary "the archive for $here on $cluster is damaged (see \`nexus logs\` there)"; }

case "$here" in
@PROGRAMS@
  *) no_binary "$cluster has binaries for @SYSTEMS@, but this machine is $here" ;;
esac

if [ -n "$glibc" ]; then
  have=$(getconf GNU_LIBC_VERSION 2>/dev/null | sed 's/.* //') || have=""
  [ -n "$have" ] || fail "the binary of $cluster needs glibc $glibc, but this system has none"
  oldest=$(printf '%s\n%s\n' "$glibc" "$have" | sort -V | head -n 1)
  [ "$oldest" = "$glibc" ] || fail "the binary of $cluster needs glibc $glibc, but this system has
$have. Install a nexus package that is built for older systems, then run:
nexus join CODE${mine:+ --mine}"
fi

if command -v nexus >/dev/null 2>&1; then
  runs=0
  nexus status >/dev/null 2>&1 || runs=$?
  # Exit code 4: the node is running, but no majority is reachable.
  if [ "$runs" = 0 ] || [ "$runs" = 4 ]; then
    nexus help join >/dev/null 2>&1 || fail "an older nexus is running on this machine. To
join the cluster of $cluster, run nexus down, and then this command again"
    nexus join "$code" ${mine:+--mine} @SEEDS@
    exit
  fi
fi

if [ "$(id -u)" = 0 ]; then to=/usr/local/bin; else to="$HOME/.local/bin"; fi
mkdir -p "$to" || fail "cannot create $to"
new=$(mktemp -d "$to/.nexus.XXXXXX") || fail "cannot write to $to"

echo "Downloading nexus from $cluster ..." >&2
if command -v curl >/dev/null 2>&1; then
  curl -gf --progress-bar -o "$new/program.gz" "$url/program/$hash" || broken=yes
else
  wget -O "$new/program.gz" "$url/program/$hash" || broken=yes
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
if [ "$system" = Darwin ]; then
  codesign --force --sign - --identifier lan.nexus.node "$new/nexus" || true
fi
mv -f "$new"/nexus* "$to/"

case ":$PATH:" in
  *":$to:"*) nexus=nexus ;;
  *) nexus="$to/nexus" ;;
esac
"$to/nexus" join "$code" ${mine:+--mine} @SEEDS@ ||
  fail "nexus is installed in $to, but the join failed. To try again:
$nexus join CODE${mine:+ --mine} @SEEDS@"

next="start nexus at each login, connect your coding agents, and open the web UI"
# macOS can cut a background process off from the LAN once its terminal closes, and has no setting
# to allow it. A launchd job can get the permission.
if [ "$system" = Darwin ]; then
  if "$to/nexus" setup --yes --service --node-only && "$to/nexus" service status >/dev/null; then
    next="connect your coding agents, and open the web UI"
    echo "If this Mac asks whether nexus may find devices on the local network, click Allow." >&2
  else
    echo "warning: nexus is not running as a service, so macOS may block its access to the local
network when this terminal closes. Log in at the Mac's screen, then run:
  $nexus down; $nexus service install
For a Mac on which no user logs in, run:
  $nexus down; sudo $to/nexus service install" >&2
  fi
fi

echo "
This machine has joined the cluster of $cluster. Next steps:
  $nexus setup    $next" >&2
