# shellcheck shell=bash
# Builds earlier releases for the mixed-version tests. Sourced after ops/needs.sh, never run.

# 0.24.0. Change it after each release.
export LAST_RELEASE=866ba1f3
# 0.19.0, which knows no questions and no unfinished work.
export RELEASE_WITHOUT_QUESTIONS=1c6ad3ea
# 0.13.0, the last release before sandboxes, invitations and consent.
export RELEASE_WITHOUT_CONSENT=51d48003
# The last release before state version 9.
export RELEASE_WITHOUT_REPOSITORIES=869b917
readonly RELEASES="${XDG_CACHE_HOME:-$HOME/.cache}/nexus/releases"

# Builds the binary of the commit $1 as $RELEASES/$1, unless it exists.
build_release() (
  [[ ! -x "$RELEASES/$1" ]] || return 0
  # These releases generate RocksDB's bindings.
  need_compilers make clang
  ! command -v dpkg >/dev/null || dpkg -s libclang-dev >/dev/null 2>&1 || apt_install libclang-dev
  mkdir -p "$RELEASES" && source=$(mktemp -d) || return
  trap 'rm -rf "$source"' EXIT
  git archive "$1" | tar -x -m -C "$source" && cd "$source" || return
  # The binary runs for seconds, so optimising it would not pay. But its first invite hashes and
  # searches the whole binary, which would take longer than a client waits.
  sed -i.orig 's/opt-level = [123]/opt-level = 0/' Cargo.toml
  CARGO_TARGET_DIR="$source/target" CARGO_INCREMENTAL=0 cargo build --locked --bin nexus \
    --config profile.dev.package.sha2.opt-level=2 \
    --config profile.dev.package.nexus-node-admin.opt-level=2 \
    && strip -o "$RELEASES/$1.new" target/debug/nexus && mv "$RELEASES/$1.new" "$RELEASES/$1"
)
