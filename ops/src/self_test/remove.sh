#!/bin/sh
# Removes the self-test's folder $1 when standard input closes.

read -r _
# The git commands of a killed node may still create files for a moment.
for _ in 1 2 3 4 5 6 7 8 9 10; do
  rm -rf -- "$1"
  sleep 0.3
  [ -e "$1" ] || exit 0
done
exit 1
