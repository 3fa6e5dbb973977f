# Runs its arguments as the lines of one script, which ends at the first line that fails.
#
# `set -e` alone ignores a failure of `a && b` or `! a`. So the status is also tested after each
# complete command. The shell's own parser finds those, which leaves quotes, here-documents and
# loops intact. The test shares the next line, so that errors have the right line numbers.
exec 2>&1
nexus_script='nexus_test() { case $1$- in [!0]*e*) exit "$1"; esac; return "$1"; }; set -e; '
nexus_command=
for nexus_line do
    nexus_command="$nexus_command$nexus_line
"
    if printf '{ :\n%s}\n' "$nexus_command" | /bin/sh -n 2>/dev/null; then
        nexus_script="$nexus_script${nexus_command}nexus_test \"\$?\"; "
        nexus_command=
    fi
done
exec /bin/sh -c "$nexus_script$nexus_command"
