# shellcheck shell=sh
# Removes all that belongs to the Compose project $1, before and after a command on the host.
#
# The file $2 exists while the project may have parts. Standard input ends with the command, or with
# the node. The output is a line "ready", and at the end "used" if there was anything to remove.

project=$1 marker=$2 is_used=false

# Removes the parts that `$engine $1 ls` lists with the further arguments.
remove() {
  kind=$1
  shift
  for name in $("$engine" "$kind" ls "$@"); do
    has_found=true
    case $kind in
      container) "$engine" container rm --force --volumes "$name" ;;
      *) "$engine" "$kind" rm "$name" ;;
    esac >/dev/null
  done
}

# Succeeds if it has found a part.
remove_parts() {
  has_found=false
  label=label=com.docker.compose.project=$project
  for engine in docker podman; do
    command -v "$engine" >/dev/null || continue
    remove container --all --quiet --filter "$label"
    remove network --quiet --filter "$label"
    remove volume --quiet --filter "$label"
    # An image that was built from other sources would make the next check test those.
    remove image --format '{{.Repository}}:{{.Tag}}' --filter "reference=${project}[-_]*"
  done </dev/null 2>/dev/null
  "$has_found"
}

# The engine may still be creating a container for a client that was killed.
remove_until_none_is_left() {
  for _ in 1 2 3 4 5; do
    remove_parts || return 0
    is_used=true
    sleep 0.5
  done
  return 1
}

# The node may be gone before it has read a line.
trap '' PIPE
if [ -e "$marker" ]; then remove_until_none_is_left; fi
: >"$marker"
echo ready

if ! read -r _; then sleep 2; fi
if remove_until_none_is_left; then rm -f "$marker"; fi
if "$is_used"; then echo used; fi
