# shellcheck shell=bash
# Builds earlier releases, for the upgrade tests and their fixtures. Sourced after ops/needs.sh and
# ops/rocksdb.sh, never run.

# Every release as VERSION=COMMIT, oldest first. ops/docs/dev/old-data.md says how to add one.
# shellcheck disable=SC2034 # ops/test uses it.
readonly RELEASE_COMMITS=(0.1.0=2a26b9a 0.5.0=f18315c 0.13.0=51d4800 0.19.0=1c6ad3e 0.24.0=866ba1f
  0.28.0=2d978f2a)
# The binaries, as VERSION/nexus.
readonly RELEASES="${XDG_CACHE_HOME:-$HOME/.cache}/nexus/releases"

# Unpacks the commit $1 into the folder $2, set up to compile quickly. The changes concern only
# speed: the binary stores and sends what the release did.
unpack_release() {
  local bindgen=ops/rocksdb/bindgen
  rm -rf "$2" && mkdir -p "$2" && git archive "$1" | tar -x -m -C "$2" || return

  # The saved bindings replace libclang. A fixed time keeps cargo from compiling them again.
  rm -rf "${2:?}/$bindgen" && mkdir -p "$2/${bindgen%/*}" && cp -R "$bindgen" "$2/$bindgen" \
    && cd "$2" && perl -ni -e 'print unless /workspace|^\[lints/' "$bindgen/Cargo.toml" \
    && perl -pi -e 's/^\[package\]$/$&\nedition = "2024"/' "$bindgen/Cargo.toml" \
    && find "$bindgen" -exec touch -t 202001010000 {} + || return

  # With the same settings for every release, their dependencies are compiled once. The first invite
  # hashes the whole binary, which without optimisation takes longer than a client waits.
  perl -ni -e '$skip = /^\[profile/ if /^\[/; print unless $skip' Cargo.toml
  cat >.cargo/config.toml <<END
patch.crates-io.bindgen.path = "$bindgen"
[profile.dev]
debug = false
debug-assertions = false
incremental = false
codegen-units = 16
package.sha2.opt-level = 2
package.memchr.opt-level = 2
END

  # jemalloc takes minutes to compile, and was no feature before 0.19.0.
  perl -ni -e 'print unless /^tikv-jemalloc.*\.workspace = true/' node/Cargo.toml
  perl -0pi -e 's/#\[cfg\(.*\)\](\n(.*global_allocator.*\n)?.*tikv_jemalloc)/#[cfg(any())]$1/g' \
    node/src/*.rs
}

# Builds the release $1 (VERSION=COMMIT) in the folder $2.
build_release() (
  binary="$RELEASES/${1%=*}/nexus"
  unpack_release "${1#*=}" "$2/source" || return
  # Without --locked, because the changes above remove packages. No version is updated.
  CARGO_TARGET_DIR="$2/target" CARGO_INCREMENTAL=0 \
    cargo build --no-default-features --package nexus-node --bin nexus || return
  mkdir -p "${binary%/*}" && strip -o "$binary.new" "$2/target/debug/nexus" \
    && mv "$binary.new" "$binary"
)

# Builds those of the releases $@ (VERSION=COMMIT) whose binaries are missing.
build_releases() {
  local release folder="$RELEASES/build"
  for release in "$@"; do
    [[ -x "$RELEASES/${release%=*}/nexus" ]] || build_release "$release" "$folder" || return
  done
  # After a failure the folder stays, so that the next run continues.
  rm -rf "$folder"
}
