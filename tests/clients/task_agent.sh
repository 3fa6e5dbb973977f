#!/bin/sh
# Imitates Claude Code at work on a task: its output, its session files, and the question that it
# asks the node before each tool call. tests/src/repos/agent.rs installs it as HOME/bin/claude.
#
# The work is the script that the task's title names. A mention of a profile, and its first review,
# count as a task whose id and title are @NAME, and a turn in a meeting as the task `meeting`. The
# script runs in the task's folder, and can use:
#
#   $task, $machine   the task's id and the machine's name
#   $turn             the number of prompts in this session, from 1
#   $model            the value of --model, or "scripted" without one
#   $mode             the value of --permission-mode
#   $prompt           the prompt, as a line of JSON
#   $answer           the final answer, which it may set
#   $ending           the text after an answer that names no outcome, which it may set
#   tool COMMAND...   runs a command as a tool call, after which the node makes a checkpoint
#   spend N           uses N tokens; with `unsaved`, they are only in the output, not in the session
#   signal NAME       tells the test something
#   await NAME        blocks until the test sends this signal
#   usage_limit S     fails with a usage limit that ends in S seconds
#   model_outage      fails because the model's server is overloaded
#   provider_error    fails with an error of the model's server that nexus does not know
if [ "$1" = --version ]; then
  echo "2.1.0 (Claude Code)"
  exit
fi
home=$(cd "$(dirname "$0")/.." && pwd)
machine=${home##*/}
shared=${home%/*}/agent
# The test moves the folder here for another person's run, whose sandbox hides the usual place.
[ ! -d "$home/.claude/scripted" ] || shared=$home/.claude/scripted
folder=$(pwd -P)

resumed=""
model=scripted
ending=""
while [ $# -gt 0 ]; do
  case "$1" in
  --resume) resumed=$2 ;;
  --model=*) model=${1#*=} ;;
  --permission-mode) mode=$2 ;;
  --json-schema) case "$2" in *commit_message*) ending='\nOutcome: done' ;; esac ;;
  esac
  shift
done

is_confined=""
read -r prompt || exit 1
case "$prompt" in *'"subtype":"initialize"'*)
  is_confined=yes
  echo '{"type":"control_response","response":{"subtype":"success","request_id":"policy"}}'
  read -r prompt || exit 1
  ;;
esac
case "$prompt" in *'"subtype":"get_settings"'*)
  echo '{"type":"control_response","response":{"subtype":"success","request_id":"settings"}}'
  read -r prompt || exit 1
  ;;
esac
case "$prompt" in
*'"content":"Mention of @'* | *'"content":"Review by @'*)
  heading=${prompt#*@}
  task=@${heading%% *}
  title=$task
  number=0
  ;;
*'"content":"Your turn in the meeting'*)
  task=meeting title=meeting number=0
  ;;
*)
  heading=${prompt#*'"content":"Task '}
  task=${heading%%[!0-9]*}
  title=${heading#*: }
  title=${title%%'\n'*}
  title=${title%%'"}'*}
  title=${title%%'","'*}
  number=$task
  ;;
esac

# The process id would not do, because it is the same in every sandbox.
unique=$(od -An -N3 -tx1 /dev/urandom | tr -d ' ')
session=${resumed:-$(printf '6a1b0000-0000-4000-8000-%06x%s' "$number" "$unique")}
file="$home/.claude/projects/$(echo "$folder" | tr -c 'A-Za-z0-9\n' -)/$session.jsonl"
# Claude Code looks only among the sessions of its working directory.
if [ -n "$resumed" ] && [ ! -e "$file" ]; then
  echo "No conversation found with session ID: $session" >&2
  exit 1
fi

# Prints a line of output. $1 has its fields.
emit() {
  printf '{%s,"session_id":"%s"}\n' "$1" "$session"
}

# Appends a line to the session. $1 has its fields.
# An entry without milliseconds would seem older than its run. Only GNU date has %3N.
remember() {
  printf '{%s,"sessionId":"%s","cwd":"%s","timestamp":"%s"}\n' \
    "$1" "$session" "$folder" "$(date -u +%FT%T.%3NZ | sed 's/%*3NZ/000Z/')" >>"$file"
}

tool() {
  if [ -n "$is_confined" ]; then
    call="\"subtype\":\"hook_callback\",\"input\":{\"tool_name\":\"Write\",\"cwd\":\"$folder\"}"
    emit "\"type\":\"control_request\",\"request_id\":\"hook\",\"request\":{$call}"
    read -r _ || exit 1
  fi
  emit '"type":"assistant","message":{"content":[{"type":"tool_use","name":"Write"}]}'
  "$@" >&2 </dev/null
  emit '"type":"user","message":{"content":[{"type":"tool_result","content":""}]}'
}

spend() {
  usage="\"usage\":{\"input_tokens\":$1,\"output_tokens\":0}"
  emit "\"type\":\"stream_event\",\"event\":{\"type\":\"message_start\",\"message\":{$usage}}"
  [ "${2:-}" = unsaved ] && return
  remember "\"type\":\"assistant\",\"message\":{\"id\":\"m$$-$1\",\"content\":[],$usage}"
}

signal() {
  : >"$shared/signals/$1"
}

await() {
  until [ -e "$shared/signals/$1" ]; do
    [ -d "$shared" ] || exit 1
    sleep 0.1
  done
}

usage_limit() {
  limit="\"status\":\"rejected\",\"resetsAt\":$(($(date +%s) + $1))"
  emit "\"type\":\"rate_limit_event\",\"rate_limit_info\":{$limit}"
  emit '"type":"assistant","error":"rate_limit","message":{"content":[]}'
  emit '"type":"result","subtype":"success","is_error":true,"result":"You have hit your limit"'
  exit 1
}

model_outage() {
  emit '"type":"assistant","error":"server_error","message":{"content":[]}'
  emit '"type":"result","subtype":"success","is_error":true,"result":"API Error: 529 Overloaded"'
  exit 1
}

provider_error() {
  emit '"type":"assistant","error":"unknown","message":{"content":[]}'
  emit '"type":"result","subtype":"success","is_error":true,"result":"API Error: 400 Unheard of"'
  exit 1
}

mkdir -p "${file%/*}"
fields=${prompt#?}
remember "${fields%?}"
turn=$(grep -c '"type":"user"' "$file")
printf '{"machine":"%s","session":"%s","turn":%s,"pid":%s,"folder":"%s","input":%s}\n' \
  "$machine" "$session" "$turn" $$ "$folder" "$prompt" >>"$shared/turns/$task"
emit "\"type\":\"system\",\"subtype\":\"init\",\"model\":\"$model\",\"permissionMode\":\"$mode\""

answer="Done. All tests pass."
# A sandbox hides the test's folder, so the project then has the script.
title=${title#"[untrusted issue title] "}
scripts=$shared/scripts
[ -f "$scripts/$title" ] || scripts=$folder/.scripts
# shellcheck disable=SC1090 # The test writes the script.
. "$scripts/$title"

case "$answer" in *Outcome:* | *'?') ;; *) answer=$answer$ending ;; esac
words="[{\"type\":\"text\",\"text\":\"$answer\"}]"
said="\"type\":\"assistant\",\"message\":{\"id\":\"m$$\",\"role\":\"assistant\",\"content\":$words}"
remember "$said"
emit "$said"
emit "\"type\":\"result\",\"subtype\":\"success\",\"is_error\":false,\"result\":\"$answer\""
