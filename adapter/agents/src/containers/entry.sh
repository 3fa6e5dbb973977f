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

out_of_memory=
# shellcheck source=/dev/null
. /nexus/run/environment
if [ -d /nexus/run/home ]; then cp -Rf /nexus/run/home/. "$HOME" || exit; fi

"$@"
status=$?
[ "$status" != 0 ] || exit 0

# These are the files of cgroups 2 and 1.
for events in /sys/fs/cgroup/memory.events /sys/fs/cgroup/memory/memory.oom_control; do
  [ -r "$events" ] || continue
  while read -r name count; do
    if [ "$name" = oom_kill ] && [ "$count" != 0 ]; then echo "nexus: $out_of_memory" >&2; fi
  done <"$events"
done
exit "$status"
