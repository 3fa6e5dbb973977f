# shellcheck shell=bash
# Podman and the images of the container tests. Sourced by ops/test, which defines `missing`,
# `need_package` and `$NEXUS_TEST_CLIENTS`.
#
# The tests have their own storage and configuration, so they never see the user's containers. No
# image is pulled: the base image is bootstrapped from the mirror that apt uses.

: "${NEXUS_TEST_CONTAINERS:=${XDG_CACHE_HOME:-$HOME/.cache}/nexus/containers}"
export NEXUS_TEST_CONTAINERS

# tests/src/containers.rs has the same names.
readonly BASE_IMAGE=localhost/nexus-test-base AGENT_IMAGE=localhost/nexus-test-agents
readonly BASE_PACKAGES=git,curl,ca-certificates,python3,procps

test_podman() {
  CONTAINERS_CONF="$NEXUS_TEST_CONTAINERS/containers.conf" \
    CONTAINERS_STORAGE_CONF="$NEXUS_TEST_CONTAINERS/storage.conf" podman "$@"
}

# Replaces the file $1 with standard input in one step, because other tests may be reading it.
replace_file() { cat >"$1.new" && mv "$1.new" "$1"; }

configure_podman() {
  # Podman expects its runtime state to disappear at a reboot, and limits the length of this path.
  local runtime
  runtime=/run/nexus-test-$(cksum <<<"$NEXUS_TEST_CONTAINERS" | cut -d ' ' -f 1)
  replace_file "$NEXUS_TEST_CONTAINERS/storage.conf" <<END
[storage]
driver = "overlay"
graphroot = "$NEXUS_TEST_CONTAINERS/storage"
runroot = "$runtime/storage"
END
  replace_file "$NEXUS_TEST_CONTAINERS/containers.conf" <<END
[containers]
# Podman's defaults can exceed the hard limits of a virtual machine.
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"

[engine]
# crun refuses hybrid cgroups.
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
pull_policy = "never"
tmp_dir = "$runtime/engine"

[network]
network_backend = "netavark"
network_config_dir = "$NEXUS_TEST_CONTAINERS/networks"
END
}

# Succeeds if the image $1 exists and was built from the recipe $2.
is_image_current() {
  [[ "$(test_podman image inspect --format '{{.Labels.recipe}}' "$1" 2>/dev/null)" == "$2" ]]
}

# Bootstraps this machine's release, whose C library runs the binaries that are built here.
build_base_image() {
  local release recipe mirror root status=0
  release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  recipe="$release:${BASE_PACKAGES//,/+}"
  is_image_current "$BASE_IMAGE" "$recipe" && return 0
  # shellcheck disable=SC2016 # apt expands the field.
  local mirrors=(apt-get indextargets --format '$(REPO_URI)' "Release: $release" "Component: main")
  [[ -n "$("${mirrors[@]}")" ]] || apt-get update >&2
  mirror=$("${mirrors[@]}" | sed -n 1p)
  [[ -n "$mirror" ]] || return 1
  say "Building $BASE_IMAGE in $NEXUS_TEST_CONTAINERS"
  root=$(mktemp -d "$NEXUS_TEST_CONTAINERS/root.XXXXXX")
  chmod 755 "$root"
  # The mount namespace ends debootstrap's mounts with it, even if it fails.
  timeout 900 unshare --mount debootstrap --variant=minbase --include="$BASE_PACKAGES" \
    "$release" "$root" "$mirror" >"$NEXUS_TEST_CONTAINERS/debootstrap.log" 2>&1 \
    && rm -f "$root"/var/cache/apt/archives/*.deb "$root"/var/lib/apt/lists/*_* \
    && tar -C "$root" -c . | test_podman import --quiet --change "LABEL recipe=$recipe" \
      --change ENV=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
      - "$BASE_IMAGE" >/dev/null || status=$?
  rm -rf --one-file-system "$root"
  return "$status"
}

# Adds the real Claude Code and Codex to the base image.
build_agent_image() {
  local modules="$NEXUS_TEST_CLIENTS/node_modules" recipe context status=0
  local claude=("$modules"/@anthropic-ai/claude-code-linux-*/claude)
  local codex=("$modules"/@openai/codex-linux-*/vendor/*)
  # need_clients has reported that they are missing.
  [[ -f "${claude[0]}" && -d "${codex[0]}" ]] || return 0
  recipe=$({
    test_podman image inspect --format '{{.Id}}' "$BASE_IMAGE"
    cat "${claude[0]%/*}/package.json" "${codex[0]}/codex-package.json"
  } | cksum | cut -d ' ' -f 1)
  is_image_current "$AGENT_IMAGE" "$recipe" && return 0
  say "Building $AGENT_IMAGE in $NEXUS_TEST_CONTAINERS"
  context=$(mktemp -d "$NEXUS_TEST_CONTAINERS/context.XXXXXX")
  mkdir -p "$context/local/bin" "$context/local/lib"
  # Codex finds its helper programs relative to its binary.
  cp "${claude[0]}" "$context/local/bin/claude" \
    && cp -R "${codex[0]}" "$context/local/lib/codex" \
    && rm -rf "$context/local/lib/codex/codex-resources/voice" \
    && ln -s ../lib/codex/bin/codex "$context/local/bin/codex" \
    && printf 'FROM %s\nCOPY local /usr/local\n' "$BASE_IMAGE" >"$context/Containerfile" \
    && test_podman build --quiet --layers=false --network none --label "recipe=$recipe" \
      --tag "$AGENT_IMAGE" "$context" >/dev/null || status=$?
  rm -rf "$context"
  return "$status"
}

need_containers() {
  if [[ "$(uname -s)" != Linux ]] || ((EUID != 0)); then
    missing containers "they need Linux and root"
    return 0
  fi
  # runc comes first, or apt would choose crun for podman.
  need_package runc containers command -v runc
  need_package podman containers command -v podman
  need_package podman-compose containers command -v podman-compose
  need_package catatonit containers command -v catatonit
  need_package netavark containers test -x /usr/lib/podman/netavark
  need_package aardvark-dns containers test -x /usr/lib/podman/aardvark-dns
  need_package iptables containers command -v iptables
  need_package debootstrap containers command -v debootstrap
  command -v podman >/dev/null 2>&1 && command -v debootstrap >/dev/null 2>&1 || return 0
  mkdir -p "$NEXUS_TEST_CONTAINERS/networks"
  (
    flock 9
    configure_podman && build_base_image && build_agent_image
  ) 9>"$NEXUS_TEST_CONTAINERS/lock" \
    || missing containers "cannot build their images; see $NEXUS_TEST_CONTAINERS/debootstrap.log"
}
