#!/bin/sh
# The demo's scripted agent. It speaks the Agent Client Protocol, and calls no model.
#
# On the laptop, it writes cart.sh and never ends its turn. On the server, it adds a test, which
# passes only if that file has moved with the task.
set -eu

respond() { printf '{"jsonrpc":"2.0","id":%s,"result":%s}\n' "$1" "$2"; }
update() {
  printf '{"jsonrpc":"2.0","method":"session/update",'
  printf '"params":{"sessionId":"%s","update":{"sessionUpdate":%s}}}\n' "$$" "$1"
}
say() { update '"agent_message_chunk","content":{"type":"text","text":"'"$1"'"}'; }
# A finished tool call makes the worker save a checkpoint, and counts as progress.
did() {
  update '"tool_call","toolCallId":"'"$1"'","title":"'"$2"'","kind":"other"'
  update '"tool_call_update","toolCallId":"'"$1"'","status":"completed"'
}

start() {
  say "I am a script, not a model. I write cart.sh, and stay busy until you turn laptop off."
  cat >cart.sh <<'END'
# Written on laptop, before it was turned off.
total() {
  sum=0
  for cents in "$@"; do sum=$((sum + cents)); done
  echo "$sum"
}
END
  did write "Write cart.sh"
  # Without progress, the task of a viewer who takes a break would time out.
  (
    seconds=0
    while sleep 1 && kill -0 $$; do
      seconds=$((seconds + 1))
      [ $((seconds % 120)) -ne 0 ] || did "$seconds" "Wait for the viewer"
    done
  ) &
  read -r _ || true
  kill $!
}

finish() {
  [ -s cart.sh ] || { echo "cart.sh has not arrived" >&2 && exit 1; }
  mkdir -p tests
  cat >tests/cart.sh <<'END'
# Written on server, which took over.
. ./cart.sh
[ "$(total 250 199)" = 449 ]
[ "$(total)" = 0 ]
END
  did write "Write tests/cart.sh"
  # The viewer sees the task at its new machine.
  sleep 3
  say "I am a script, and always do the same: I found cart.sh from laptop, and added its test."
  say " Outcome: done"
  respond 3 '{"stopReason":"end_turn"}'
}

read -r _
respond 1 '{"protocolVersion":1}'
read -r _
respond 2 "{\"sessionId\":\"$$\"}"
read -r _
if [ "$1" = laptop ]; then start; else finish; fi
