#!/bin/sh
# A scripted agent that speaks the Agent Client Protocol, and calls no model.
#
# With the argument `start`, it leaves draft.txt uncommitted and never ends its turn. With `finish`,
# it copies that file to result.txt, which proves that the work has moved with the task.
set -eu

respond() { printf '{"jsonrpc":"2.0","id":%s,"result":%s}\n' "$1" "$2"; }
update() {
  printf '{"jsonrpc":"2.0","method":"session/update",'
  printf '"params":{"sessionId":"%s","update":{"sessionUpdate":%s}}}\n' "$$" "$1"
}

read -r _
respond 1 '{"protocolVersion":1}'
read -r _
respond 2 "{\"sessionId\":\"$$\"}"
read -r _
if [ "$1" = start ]; then
  echo "written before the failover" >draft.txt
  # A finished tool call makes the worker save a checkpoint.
  update '"tool_call","toolCallId":"1","title":"Write draft.txt","kind":"edit"'
  update '"tool_call_update","toolCallId":"1","status":"completed"'
  while read -r _; do :; done
else
  cp draft.txt result.txt
  update '"agent_message_chunk","content":{"type":"text","text":"Wrote result.txt. Outcome: done"}'
  respond 3 '{"stopReason":"end_turn"}'
fi
