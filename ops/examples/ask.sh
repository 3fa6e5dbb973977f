#!/bin/sh
call() {
  curl -sS "$NEXUS_ENDPOINT/api/tools/call" -H "Authorization: Bearer $NEXUS_TOKEN" \
    -H 'Content-Type: application/json' \
    -d "{\"instanceId\": \"ci\", \"tool\": \"$1\", \"args\": $2}"
  echo
}

call send '{"to": "pybot", "text": "Which fee applies?"}'
call read '{"waitSeconds": 45}'
