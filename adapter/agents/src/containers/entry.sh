# shellcheck shell=sh
# The first process of a container. It runs its arguments, and the container ends with them.

# Anywhere else, the `kill` below would end all processes of the user.
if [ $$ != 1 ]; then
  echo "nexus: the engine gives containers the host's processes: change that default" >&2
  exit 125
fi

# The node keeps this pipe open, so its end means that the node has died.
exec 3<>/nexus/run/alive
exec 4</nexus/run/alive 3>&-
trap 'exit 137' USR1
{ read -r _ <&4; kill -USR1 1; kill -9 -1; } >/dev/null 2>&1 &
exec 4<&-

out_of_memory='' image_home='' has_overlay=false
IFS=: read -r USER _ </nexus/run/passwd
export USER LOGNAME="$USER" LANG="${LANG:-C.UTF-8}"
if [ -f /nexus/certificates.pem ]; then
  export SSL_CERT_FILE="${SSL_CERT_FILE:-/nexus/certificates.pem}"
fi
# Docker got these as empty values, and an empty one can hide the same name in the other case.
for name in HTTP_PROXY HTTPS_PROXY FTP_PROXY ALL_PROXY NO_PROXY \
  http_proxy https_proxy ftp_proxy all_proxy no_proxy; do
  eval "[ -n \"\${$name:-}\" ]" || unset "$name"
done
# shellcheck source=/dev/null
. /nexus/run/environment
export PATH="$PATH:/nexus/bin"
# A login shell restores the PATH from this variable, because /etc/profile replaces it.
export CONTAINER_PATH="$PATH"

# A home starts with the files of the image's home.
marker=$HOME/.nexus-image-$image_home-$has_overlay
if [ -n "$image_home" ]; then
  for from in /nexus/image-home/* /nexus/image-home/.[!.]*; do
    [ -e "$from" ] || [ -L "$from" ] || continue
    entry=${from##*/}
    # The node follows no link to the agent's files, so their folders are always copied.
    if [ -e "/nexus/run/home/$entry" ]; then may_link=false; else may_link=$has_overlay; fi
    if [ -e "$marker" ]; then
      if [ ! -L "$HOME/$entry" ] || [ "$may_link" = "$has_overlay" ]; then continue; fi
    fi
    if [ -L "$HOME/$entry" ]; then rm "$HOME/$entry"; fi
    if "$may_link" && [ -d "$from" ] && [ ! -e "$HOME/$entry" ]; then
      ln -s "$from" "$HOME"
    else
      cp -RPpf "$from" "$HOME"
    fi || {
      echo "Error: cannot copy $entry from the image's home" >&2
      exit 125
    }
  done
  : >"$marker"
fi
if [ -d /nexus/run/home ]; then cp -Rf /nexus/run/home/. "$HOME" || exit; fi

check_services() { :; }
if [ -f /nexus/run/services.sh ]; then
  # shellcheck source=/dev/null
  . /nexus/run/services.sh
  await_services
fi

"$@"
status=$?
check_services
[ "$status" != 0 ] || exit 0

# These are the files of cgroups 2 and 1.
for events in /sys/fs/cgroup/memory.events /sys/fs/cgroup/memory/memory.oom_control; do
  [ -r "$events" ] || continue
  while read -r name count; do
    if [ "$name" = oom_kill ] && [ "$count" != 0 ]; then echo "nexus: $out_of_memory" >&2; fi
  done <"$events"
done
exit "$status"
