#!/bin/sh
# nexus: keeps the network up while a node hands over its work before the machine sleeps.
#
# NetworkManager runs this script as root before it disconnects a device. The script only queries
# systemd-logind. It runs no program and reads no file of a user, and is safe to delete.
#
# Install it as /etc/NetworkManager/dispatcher.d/pre-down.d/50-nexus, owned by root, with mode 755.

PATH=/usr/bin:/bin
export PATH

# logind delays a sleep for at most this long by default.
WAIT_SECONDS=5

logind() {
    busctl --system --timeout=1 "$1" org.freedesktop.login1 \
        /org/freedesktop/login1 org.freedesktop.login1.Manager "$2" 2>/dev/null
}

# Sets `now` to the uptime in seconds.
read_uptime() {
    IFS=. read -r now _ </proc/uptime
}

# A node releases its delay inhibitor when its handover is complete.
is_handing_over() {
    [ "$(logind get-property PreparingForSleep)" = "b true" ] &&
        logind call ListInhibitors | grep -q ' "sleep" "nexus" "[^"]*" "delay" '
}

read_uptime
deadline=$((now + WAIT_SECONDS))
while read_uptime && [ "$now" -le "$deadline" ] && is_handing_over; do
    # Faster polling would take processor time from the handover.
    sleep 0.5
done
exit 0
