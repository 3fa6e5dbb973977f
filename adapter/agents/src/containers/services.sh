# shellcheck shell=sh
# Runs the services of .nexus.toml in a container. entry.sh sources this file, which the node
# completes with `start_services`, `is_required` and `logs`. The messages are those of the sandbox.
# shellcheck disable=SC2154

# Records the first failure: the service $1 has done $2, and commands exit with $3.
fail_service() {
  [ ! -e "$logs/.failure" ] || return 1
  line="nexus: the service $1 of .nexus.toml $2"
  end=$(tail -c 1500 "$logs/$1.log")
  echo "$line" >>"$logs/$1.log"
  if [ -z "$end" ]; then
    printf '%s\n%s, and has printed nothing\n' "$3" "$line"
  else
    printf '%s\n%s. Its output ends with:\n%s\n' "$3" "$line" "$end"
  fi >"$logs/.failure-$1"
  mv "$logs/.failure-$1" "$logs/.failure"
  return 1
}

# Succeeds if the port $1 is open. An image may have no program that could connect to it.
is_listening() {
  suffix=$(printf ':%04X' "$1")
  for table in /proc/net/tcp /proc/net/tcp6; do
    [ -r "$table" ] || continue
    while read -r _ address _ state _; do
      case $address/$state in *"$suffix/0A") return 0 ;; esac
    done <"$table"
  done
  return 1
}

# Starts the service $1 with the command $2, and waits up to $3 seconds until it is ready. $4 is
# "port" or "command", and $5 that port or command.
start_service() {
  log=$logs/$1.log
  : >"$log"
  {
    /bin/sh -ec "$2" >>"$log" 2>&1
    # A command that exits with 0 has started a daemon.
    case $? in
      0) ;;
      127) fail_service "$1" "has exited with code 127" 127 ;;
      *) fail_service "$1" "has exited with code $?" 125 ;;
    esac
  } &

  deadline=$(($(date +%s) + $3))
  while [ ! -e "$logs/.failure" ]; do
    left=$((deadline - $(date +%s)))
    [ "$left" -ge 0 ] || fail_service "$1" "was not ready after $3 s" 125 || return
    case $4 in
      port) is_listening "$5" ;;
      *) timeout -s KILL "$((left + 1))" /bin/sh -ec "$5" >>"$log" 2>&1 ;;
    esac && return
    sleep 0.05
  done
  return 1
}

# Exits if a service has failed, and commands fail with it. Tests may have skipped themselves.
check_services() {
  "$is_required" && [ -e "$logs/.failure" ] || return 0
  { read -r code && echo && cat; } <"$logs/.failure"
  exit "$code"
}

# An agent must answer the node within two minutes, so it waits for half of that at most.
await_services() {
  mkdir -p "$logs"
  {
    start_services
    : >"$logs/.started"
  } </dev/null >/dev/null 2>&1 &

  limit=$(($(date +%s) + 60))
  until [ -e "$logs/.started" ]; do
    "$is_required" || [ "$(date +%s)" -lt "$limit" ] || break
    sleep 0.05
  done
  check_services
}
