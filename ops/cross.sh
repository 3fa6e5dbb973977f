# shellcheck shell=bash
# Compilers for other targets. Sourced by ops/test and ops/package after ops/needs.sh.

readonly CROSS_TOOLS="${XDG_CACHE_HOME:-$HOME/.cache}/nexus/cross"
readonly ZIG=(cargo-zigbuild==0.24.1 ziglang==0.17.1)
readonly MACOS_TARGET=aarch64-apple-darwin WINDOWS_TARGET=x86_64-pc-windows-gnu
# The oldest systems on which the packages run.
readonly GLIBC_MIN=2.28 MACOS_MIN=12.0
# conda-forge has no standard library for macOS of the version in rust-toolchain.toml.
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

has_standard_library() { [[ -d "$(rustc --print target-libdir --target "$1")" ]]; }

# Makes sure that the cargo on the PATH has the standard library of target $1, or builds it.
need_rust_target() {
  has_standard_library "$1" && return 0
  local rust="$CROSS_TOOLS/rust-$CONDA_RUST"
  if [[ ! -d "$rust/lib/rustlib/src" ]]; then
    command -v micromamba >/dev/null 2>&1 \
      || die "Rust has no standard library for $1. Add it, then run this again:
  rustup target add $1"
    say "Installing Rust $CONDA_RUST with the source of its standard library into $rust"
    # Without its dependencies, because the system's linker serves as well as conda's.
    micromamba create --yes --quiet --no-deps --prefix "$rust" --channel conda-forge \
      "rust=$CONDA_RUST" "rust-std-$(rustc --print host-tuple)=$CONDA_RUST" \
      "rust-std-$MACOS_TARGET=$CONDA_RUST" "rust-src=$CONDA_RUST" >&2 \
      || die "micromamba could not install Rust"
  fi
  export PATH="$rust/bin:$PATH"
  has_standard_library "$1" || export RUSTC_BOOTSTRAP=1 CARGO_UNSTABLE_BUILD_STD=std
}

# Makes Zig compile RocksDB for Rust's target $1, which Zig calls $2.
use_zig() {
  need_zig
  export CXXSTDLIB=c++ "CXX_${1//-/_}=$PWD/ops/cxx" \
    NEXUS_COMPILER="cargo-zigbuild zig c++ -- -g0 -fno-sanitize=all -target $2"
}

use_mingw() {
  if ! command -v x86_64-w64-mingw32-gcc >/dev/null 2>&1; then
    command -v apt-get >/dev/null 2>&1 || die "A build for Windows needs MinGW: install mingw-w64"
    apt_install gcc-mingw-w64-x86-64-win32
  fi
  export "CC_${WINDOWS_TARGET//-/_}=x86_64-w64-mingw32-gcc"
}

# Runs the cargo command $2, build or clippy, for target $1, with the arguments that follow. The
# output goes to $CARGO_TARGET_DIR/portable.
cross_cargo() (
  local target=$1 processor=${1%%-*} command=(cargo-zigbuild "${2/#build/zigbuild}")
  need_rust_target "$target"
  export CARGO_TARGET_DIR="$CARGO_TARGET_DIR/portable"
  case "$target" in
    *-linux-gnu)
      use_zig "$target" "$processor-linux-gnu.$GLIBC_MIN"
      target+=".$GLIBC_MIN"
      ;;
    *-apple-darwin)
      export MACOSX_DEPLOYMENT_TARGET=$MACOS_MIN
      if [[ "$(uname -s)" == Darwin ]]; then
        command=(cargo "$2")
      else
        use_zig "$target" "$processor-macos.$MACOS_MIN-none"
        # For every crate, because a dependency links a library of its own.
        local flags="'-Lframework=$PWD/ops/packaging/macos'"
        command+=(--config "target.$target.rustflags=[$flags]")
      fi
      ;;
    "$WINDOWS_TARGET")
      use_mingw
      command=(cargo "$2")
      ;;
  esac
  "${command[@]}" --locked --target "$target" "${@:3}"
)

# Runs clippy on all code as macOS sees it, and on the client as Windows sees it.
check_other_systems() {
  # Nothing is linked, so an empty folder can replace RocksDB's library and its long build.
  mkdir -p "$CROSS_TOOLS/no-rocksdb"
  ROCKSDB_LIB_DIR="$CROSS_TOOLS/no-rocksdb" step "clippy for macOS" \
    cross_cargo "$MACOS_TARGET" clippy --workspace --exclude nexus-bench \
    --exclude nexus-libfuzzer --all-targets -- -D warnings
  step "clippy for Windows" cross_cargo "$WINDOWS_TARGET" clippy --package nexus-client \
    -- -D warnings
}
