# shellcheck shell=bash
# Compilers for other targets. Sourced by ops/test and ops/package after ops/needs.sh.

readonly CROSS_TOOLS="${XDG_CACHE_HOME:-$HOME/.cache}/nexus/cross"
readonly ZIG=(cargo-zigbuild==0.24.1 ziglang==0.17.1)
readonly MACOS_TARGET=aarch64-apple-darwin
# conda-forge has no build of the version in rust-toolchain.toml.
readonly CONDA_RUST=1.96.0

# Puts Zig, a C and C++ compiler for all targets, on the PATH. It comes from PyPI.
need_zig() {
  local tools="$CROSS_TOOLS/zig"
  if [[ ! -e "$tools/ready" ]]; then
    say "Installing ${ZIG[*]} into $tools"
    python3 -m venv "$tools" || die "python3 has no venv module: apt-get install python3-venv"
    "$tools/bin/pip" install --quiet "${ZIG[@]}" || die "pip could not install ${ZIG[*]}"
    touch "$tools/ready"
  fi
  export PATH="$tools/bin:$PATH"
}

# Makes sure that the cargo on the PATH has the standard library of macOS.
need_macos_target() {
  [[ -d "$(rustc --print target-libdir --target "$MACOS_TARGET")" ]] && return 0
  local rust="$CROSS_TOOLS/rust-$CONDA_RUST"
  if [[ ! -d "$rust/lib/rustlib/$MACOS_TARGET" ]]; then
    command -v micromamba >/dev/null 2>&1 \
      || die "Rust has no standard library for macOS. Add it, then run this again:
  rustup target add $MACOS_TARGET"
    say "Installing Rust $CONDA_RUST for $MACOS_TARGET into $rust"
    # Without its dependencies, because the system's linker serves as well as conda's.
    micromamba create --yes --quiet --no-deps --prefix "$rust" --channel conda-forge \
      "rust=$CONDA_RUST" "rust-std-$(rustc --print host-tuple)=$CONDA_RUST" \
      "rust-std-$MACOS_TARGET=$CONDA_RUST" >&2 || die "micromamba could not install Rust"
  fi
  export PATH="$rust/bin:$PATH"
}

# Runs clippy on all code as macOS sees it. Linking needs Apple's frameworks, and so a Mac.
check_macos() {
  need_zig
  need_macos_target
  local target="$CARGO_TARGET_DIR/cross"
  # Nothing is linked, so an empty folder can replace RocksDB's library and its long build.
  mkdir -p "$target/no-rocksdb"
  step "clippy for macOS" env CARGO_TARGET_DIR="$target" ROCKSDB_LIB_DIR="$target/no-rocksdb" \
    cargo-zigbuild clippy --target "$MACOS_TARGET" --workspace --exclude nexus-bench \
    --exclude nexus-libfuzzer --all-targets --locked -- -D warnings
}
