# shellcheck shell=sh disable=SC2154 # tests/clients/task_agent.sh sources this and sets variables.
# The task of the suspend test. The laptop starts it, and only the other machine finishes it.
write() { echo "$machine" >"$1-$task.txt"; }

# This tool call never ends, so it triggers no checkpoint: the handover has to save its file.
work_until_suspended() {
  read -r _ <"$shared/signals/closing-$task"
  write late
  signal "written-$task"
  sleep 3600
}

if [ "$machine" = laptop ]; then
  # A pipe, because polling is expensive under emulation.
  mkfifo "$shared/signals/closing-$task"
  tool write early
  tool work_until_suspended
else
  tool write final
fi
