# shellcheck shell=bash
# Podman, Docker and the images of the container tests. Sourced by ops/test, which defines
# `missing`, `need_package` and `$CARGO_TARGET_DIR`.
#
# The tests have their own storage and configuration, so they never see the user's containers. No
# image is pulled: the base image is bootstrapped from the mirror that apt uses.
#
# Real agents run in rootless Podman, as the user of ops/test-runner. Each such test has an empty
# storage, and reads the images from the shared one in the folder `rootless`.
#
# Docker is unpacked into the folder `docker`, and not installed: a daemon of the system would
# change the machine's firewall. ops/docker-engine runs it.

: "${NEXUS_TEST_CONTAINERS:=${XDG_CACHE_HOME:-$HOME/.cache}/nexus/containers}"
export NEXUS_TEST_CONTAINERS

# tests/src/containers.rs has the same name.
readonly BASE_IMAGE=localhost/nexus-test-base
readonly BASE_PACKAGES=git,curl,ca-certificates,python3,procps
# ops/test-runner has the same id, and mounts a new runtime folder for each command.
readonly TEST_USER_ID=64123
readonly ROOTLESS=$NEXUS_TEST_CONTAINERS/rootless ROOTLESS_RUNTIME=/run/user/$TEST_USER_ID
readonly DOCKER=$NEXUS_TEST_CONTAINERS/docker
# Debian 12 has no Compose 2. The programs of Debian 13 run on both, except for its runc.
readonly DOCKER_RELEASE=trixie
readonly DOCKER_PACKAGES=(docker.io docker-cli docker-buildx docker-compose containerd tini)

test_podman() {
  CONTAINERS_CONF="$NEXUS_TEST_CONTAINERS/containers.conf" \
    CONTAINERS_STORAGE_CONF="$NEXUS_TEST_CONTAINERS/storage.conf" podman "$@"
}

# Runs rootless Podman with write access to the shared images.
rootless_podman() {
  CONTAINERS_CONF="$ROOTLESS/containers.conf" CONTAINERS_STORAGE_CONF="$ROOTLESS/images.conf" \
    ops/test-runner --as-user "$CARGO_TARGET_DIR" podman "$@"
}

# Replaces the file $1 with standard input in one step, because other tests may be reading it.
replace_file() { cat >"$1.new" && mv "$1.new" "$1"; }

# Prints a storage.conf for the data folder $1 and the runtime folder $2.
storage_conf() {
  cat <<END
[storage]
driver = "overlay"
graphroot = "$1/storage"
rootless_storage_path = "$1/storage"
runroot = "$2/storage"
END
}

# Prints a containers.conf for the data folder $1 and the temporary folder $2.
containers_conf() {
  cat <<END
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
tmp_dir = "$2"

[network]
network_backend = "netavark"
network_config_dir = "$1/networks"
END
}

configure_podman() {
  local folder=$NEXUS_TEST_CONTAINERS runtime
  # Podman expects its runtime state to disappear at a reboot, and limits the length of this path.
  runtime=/run/nexus-test-$(cksum <<<"$folder" | cut -d ' ' -f 1)
  storage_conf "$folder" "$runtime" | replace_file "$folder/storage.conf"
  containers_conf "$folder" "$runtime/engine" | replace_file "$folder/containers.conf"
}

configure_rootless_podman() {
  local runtime=$ROOTLESS_RUNTIME
  install -d -o "$TEST_USER_ID" -g "$TEST_USER_ID" "$ROOTLESS/storage"
  storage_conf "$ROOTLESS" "$runtime" | replace_file "$ROOTLESS/images.conf"
  {
    storage_conf "$runtime/files" "$runtime"
    printf '[storage.options]\nadditionalimagestores = ["%s"]\n' "$ROOTLESS/storage"
  } | replace_file "$ROOTLESS/storage.conf"
  containers_conf "$runtime" "$runtime/libpod/tmp" | replace_file "$ROOTLESS/containers.conf"
}

# Succeeds if the Podman command $1 has the image $2, built from the recipe $3.
is_image_current() {
  [[ "$("$1" image inspect --format '{{.Labels.recipe}}' "$2" 2>/dev/null)" == "$3" ]]
}

# Prints the address from which apt gets this machine's release, $1.
find_mirror() {
  # shellcheck disable=SC2016 # apt expands the field.
  local mirrors=(apt-get indextargets --format '$(REPO_URI)' "Release: $1" "Component: main")
  [[ -n "$("${mirrors[@]}")" ]] || apt-get update >&2
  "${mirrors[@]}" | sed -n 1p
}

# Bootstraps this machine's release, whose C library runs the binaries that are built here.
build_base_image() {
  local release recipe mirror root status=0
  release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  recipe="$release:${BASE_PACKAGES//,/+}"
  is_image_current test_podman "$BASE_IMAGE" "$recipe" && return 0
  mirror=$(find_mirror "$release")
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

# Succeeds if a test can build on the base image. Podman tries to pull an image that is damaged.
can_build_on_base_image() {
  CONTAINERS_CONF="$ROOTLESS/containers.conf" CONTAINERS_STORAGE_CONF="$ROOTLESS/storage.conf" \
    ops/test-runner --as-user "$CARGO_TARGET_DIR" podman build --quiet --pull-never --network none \
    - <<<"FROM $BASE_IMAGE"$'\nLABEL probe=1' >/dev/null
}

# Copies the base image to the rootless storage, which is emptied first if it is damaged.
copy_base_image() {
  local id
  id=$(test_podman image inspect --format '{{.Id}}' "$BASE_IMAGE") || return
  if rootless_podman image exists "$id"; then
    can_build_on_base_image && return 0
    say "Replacing the damaged images in $ROOTLESS"
    rm -rf --one-file-system "$ROOTLESS/storage" && configure_rootless_podman || return
  fi
  test_podman save --quiet "$BASE_IMAGE" | rootless_podman load --quiet >/dev/null
}

# Unpacks Debian's Docker into the empty folder $1, with lists of packages of its own.
download_docker() (
  cd "$1" && mkdir -p apt/lists/partial || return
  local mirror package keys=/usr/share/keyrings/debian-archive-keyring.gpg
  mirror=$(find_mirror "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)")
  echo "deb [signed-by=$keys] $mirror $DOCKER_RELEASE main" >apt/sources.list
  local options=(-qq -o APT::Sandbox::User=root -o "Dir::Cache=$1/apt"
    -o "Dir::Etc::SourceList=$1/apt/sources.list" -o Dir::Etc::SourceParts=/dev/null
    -o "Dir::State::Lists=$1/apt/lists")
  timeout 300 apt-get "${options[@]}" update >&2 || return
  timeout 600 apt-get "${options[@]}" download "${DOCKER_PACKAGES[@]}" >&2 || return

  for package in ./*.deb; do dpkg-deb --extract "$package" . || return; done
  ln -sf tini-static usr/bin/docker-init
  rm -rf apt ./*.deb
)

# Prepares the programs that ops/docker-engine lays over the system's.
unpack_docker() {
  [[ -d "$DOCKER/programs" ]] && return 0
  local new=$DOCKER/programs.new
  rm -rf "$new" && mkdir -p "$new/usr/bin" || return
  if grep -qx ID=debian /etc/os-release; then
    say "Unpacking Docker into $DOCKER"
    download_docker "$new" || return
  else
    command -v dockerd >/dev/null && docker compose version >/dev/null || return
  fi
  # In an overlay, this device hides the file below it.
  mknod "$new/usr/bin/podman" c 0 0 && mv "$new" "$DOCKER/programs"
}

# Saves the base image for Docker, unless the saved one is the same.
save_base_image() {
  local id
  id=$(test_podman image inspect --format '{{.Id}}' "$BASE_IMAGE") || return
  [[ -e "$DOCKER/base.tar" && "$(cat "$DOCKER/base.id" 2>/dev/null)" == "$id" ]] && return 0
  test_podman save --quiet "$BASE_IMAGE" >"$DOCKER/base.new" \
    && mv "$DOCKER/base.new" "$DOCKER/base.tar" && echo "$id" >"$DOCKER/base.id"
}

need_containers() {
  if [[ "$(uname -s)" != Linux ]] || ((EUID != 0)); then
    missing containers "they need Linux and root"
    return 0
  fi
  # runc comes first, or apt would choose crun for podman.
  need_package runc containers command -v runc
  need_package podman containers command -v podman
  need_package uidmap containers command -v newuidmap
  need_package catatonit containers command -v catatonit
  need_package netavark containers test -x /usr/lib/podman/netavark
  need_package aardvark-dns containers test -x /usr/lib/podman/aardvark-dns
  need_package iptables containers command -v iptables
  need_package debootstrap containers command -v debootstrap
  command -v podman >/dev/null 2>&1 && command -v debootstrap >/dev/null 2>&1 || return 0
  mkdir -p "$NEXUS_TEST_CONTAINERS/networks"
  (
    flock 9
    configure_podman && configure_rootless_podman && build_base_image && copy_base_image
  ) 9>"$NEXUS_TEST_CONTAINERS/lock" \
    || missing containers "cannot build their images; see $NEXUS_TEST_CONTAINERS/debootstrap.log"
  (
    flock 9
    unpack_docker && save_base_image
  ) 9>"$NEXUS_TEST_CONTAINERS/lock" \
    || missing Docker "it cannot be unpacked; outside Debian, install Docker Engine and Compose"
}
