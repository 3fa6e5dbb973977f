# shellcheck shell=bash
# The quick build, which ops/up and ops/test share, and the progress of any build. Sourced after
# ops/needs.sh, never run.

# shellcheck source=ops/rocksdb.sh
. ops/rocksdb.sh

# The only default feature is jemalloc, which takes minutes to compile.
readonly QUICK=(--locked --no-default-features)
readonly PROGRESS_SECONDS=20
# Roughly how many C++ files RocksDB has.
readonly ROCKSDB_FILES=340

prepare_quick_build() {
  find_cargo
  need_compilers
  use_prebuilt_rocksdb
}

# Builds the binaries that users get. With one test among the targets, and no package named, cargo
# gives every library the features that it has in ops/test, so none is built twice.
build_quick_binaries() {
  with_progress cargo build "${QUICK[@]}" --bin nexus --bin nexus-hook --bin nexus-client \
    --test tidy
}

# Prints cargo's output from the file $1 as plain lines.
cargo_lines() { tr '\r' '\n' <"$1" | sed $'s/\e\\[[0-9;]*[A-Za-z]//g; s/ *$//; /^$/d'; }

# Prints the current state of the build whose output is in the file $1.
build_state() {
  local line folder files bar='Building \[.*\] *([0-9]+)/([0-9]+):? *(.*)'
  line=$(cargo_lines "$1" | awk '/^ *Building \[/ { bar = $0 } { last = $0 }
    END { $0 = bar ? bar : last; $1 = $1; print }')
  if [[ "$line" =~ $bar ]]; then
    line="${BASH_REMATCH[1]} of ${BASH_REMATCH[2]} steps done; now ${BASH_REMATCH[3]}"
  fi
  if [[ "$line" == *"librocksdb-sys(build)"* ]]; then
    files=0
    for folder in "$CARGO_TARGET_DIR"/*/build/librocksdb-sys-*/out; do
      files=$((files + $(find "$folder" -name '*.o' -newer "$1.start" | wc -l)))
    done
    line+=", at $files of about $ROCKSDB_FILES files of RocksDB"
  fi
  printf '%s' "$line"
}

# Runs a cargo command, and reports cargo's own count of steps until it ends, also without a
# terminal. Warnings and errors follow at the end.
with_progress() (
  log=$(mktemp) start=$SECONDS status=0
  touch "$log.start"
  (
    trap 'kill $! 2>/dev/null; exit 0' TERM
    while [[ -e "$log" ]]; do
      sleep "$PROGRESS_SECONDS" >/dev/null 2>&1 &
      wait $!
      elapsed_since "$start"
      # shellcheck disable=SC2154 # elapsed_since sets it.
      say "  $elapsed: $(build_state "$log")"
    done
  ) &
  reporter=$!
  trap 'kill "$reporter" 2>/dev/null; rm -f "$log" "$log.start"' EXIT
  CARGO_TERM_PROGRESS_WHEN=always CARGO_TERM_PROGRESS_WIDTH=120 "$@" 2>"$log" || status=$?
  cargo_lines "$log" | sed -E '/^ *(Building|Checking|Compiling|Download[a-z]*|Fetch) /d' >&2
  exit "$status"
)
