#!/bin/sh
# Installs nexus-client, as root while the image is built. The options arrive as variables.
#
# The agents are connected later, by nexus-connect: it runs as the container's user, after that
# user's home has been mounted.
set -eu

fail() {
  echo "nexus feature: $*" >&2
  exit 1
}

agents=${AGENTS:-claude,codex}
case "$agents" in
  *[!a-z,\ ]*) fail "invalid agents \"$agents\": use a value such as claude,codex" ;;
esac

if [ -n "${DOWNLOAD:-}" ]; then
  [ -n "${SHA256:-}" ] || fail "the option download needs the option sha256"
  command -v curl >/dev/null 2>&1 || fail "the option download needs curl in the image"
  binary=$(mktemp)
  trap 'rm -f "$binary"' EXIT
  curl --fail --silent --show-error --location --output "$binary" "$DOWNLOAD" \
    || fail "cannot download $DOWNLOAD"
  echo "$SHA256  $binary" | sha256sum -c - >/dev/null 2>&1 \
    || fail "the SHA-256 of $DOWNLOAD is not $SHA256"
elif [ -f "$(dirname "$0")/nexus-client" ]; then
  binary=$(dirname "$0")/nexus-client
else
  binary=$(command -v nexus-client) || fail "nexus-client is missing: put it into the feature's" \
    "folder, copy it into the image, or set the options download and sha256"
fi

mkdir -p /usr/local/bin
cmp -s "$binary" /usr/local/bin/nexus-client || install -m 755 "$binary" /usr/local/bin/nexus-client
/usr/local/bin/nexus-client --version \
  || fail "nexus-client does not run in this image: it needs glibc, and a build for $(uname -m)"

cat >/usr/local/bin/nexus-connect <<END
#!/bin/sh
# Connects this user's coding agents to nexus.
set -eu
for agent in $(echo "$agents" | tr , ' '); do
  nexus-client install "\$agent"
done
if [ -z "\${NEXUS_URL:-}" ]; then
  echo 'NEXUS_URL is not set: run "nexus token create NAME --lan" on a machine of the cluster,' \\
    'and pass the result in remoteEnv of devcontainer.json' >&2
fi
END
chmod 755 /usr/local/bin/nexus-connect
