# shellcheck shell=bash
# What a build of nexus needs, and where it goes. Sourced by other scripts, never run.

# The build's output is kept out of the checkout, so that a fresh clone does not compile RocksDB
# again.
CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/nexus/target}"
[[ "$CARGO_TARGET_DIR" == /* ]] || CARGO_TARGET_DIR="$PWD/$CARGO_TARGET_DIR"
export CARGO_TARGET_DIR

say() { printf '%s\n' "$*" >&2; }

die() {
  say "$@"
  exit 1
}

# macOS has no timeout command. This replacement takes only seconds, and no options.
if ! command -v timeout >/dev/null 2>&1; then
  timeout() { perl -e 'alarm shift; exec { $ARGV[0] } @ARGV or die "$ARGV[0]: $!\n"' "$@"; }
fi

# Sets `elapsed` to the time since $1 (a value of SECONDS), for people to read.
elapsed_since() {
  local seconds=$((SECONDS - $1))
  if ((seconds < 60)); then
    elapsed="$seconds s"
  else
    elapsed="$((seconds / 60)) min $((seconds % 60)) s"
  fi
}

# Finds cargo, even if rustup installed it but the shell's PATH does not have it yet.
find_cargo() {
  if ! command -v cargo >/dev/null 2>&1; then
    local home_bin="${CARGO_HOME:-$HOME/.cargo}/bin"
    [[ -x "$home_bin/cargo" ]] || die "cargo is missing. Install Rust, then run this again:
  curl --proto '=https' --tlsv1.2 -sSf https://sh.rustup.rs | sh"
    PATH="$home_bin:$PATH"
    export PATH
  fi
  local wanted version
  wanted=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
  version=$(cargo --version) || die "cargo does not run here; see above. rust-toolchain.toml
names the toolchain, and rustup installs it with: rustup toolchain install"
  version=$(awk '{print $2}' <<<"$version")
  if [[ "$(printf '%s\n%s\n' "$wanted" "$version" | sort -V | head -n 1)" != "$wanted" ]]; then
    die "cargo $version is too old; nexus needs $wanted or newer: rustup update"
  fi
}

# Prints the conda client of this machine, if it has one.
conda_client() {
  local client
  for client in micromamba "${MAMBA_EXE:-mamba}" "${CONDA_EXE:-conda}"; do
    command -v "$client" 2>/dev/null && break
  done
  return 0
}

# Installs packages from conda-forge into the folder $1.
conda_create() {
  timeout 600 "$(conda_client)" create --quiet --yes --override-channels --channel conda-forge \
    --prefix "$@" >&2
}

# Prints the compiler that ops/cxx runs.
cxx_compiler() { command -v clang++ 2>/dev/null || echo g++; }

# Whether a C++ program compiles: the compiler alone is not enough, since some systems have its
# headers in a package of their own.
has_cxx() {
  printf '#include <string>\n#include <concepts>\nstd::string s;\n' \
    | "$(cxx_compiler)" -std=c++20 -x c++ -fsyntax-only - 2>/dev/null
}

# Succeeds if protoc runs and finds the standard types, which Debian packages separately.
has_protoc() {
  protoc --descriptor_set_out=/dev/null google/protobuf/descriptor.proto >/dev/null 2>&1
}

# Installs Debian's packages.
apt_install() {
  local as_root=()
  if ((EUID != 0)); then
    command -v sudo >/dev/null 2>&1 \
      || die "This needs root, but there is no sudo. As root: apt-get install -y $*"
    as_root=(sudo)
  fi
  say "Installing with apt-get: $*"
  local install=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive
    apt-get install -y --no-install-recommends)
  # Try without an update first: the lists may be recent enough.
  "${install[@]}" "$@" >/dev/null 2>&1 && return 0
  "${as_root[@]}" apt-get update >&2 || say "apt-get update failed; trying with the old lists"
  "${install[@]}" "$@" >&2 || die "apt-get could not install: $*"
}

# Makes sure that a C++ compiler, a linker and the programs $@ are there. On Debian it installs
# them, unless `may_install` is empty. Otherwise it prints the exact command.
need_compilers() {
  local program packages=()
  has_cxx || packages+=(clang)
  command -v cc >/dev/null 2>&1 || packages+=(gcc)
  for program in "$@"; do
    command -v "$program" >/dev/null 2>&1 || packages+=("$program")
  done
  ((${#packages[@]} == 0)) && return 0
  local advice="The build needs ${packages[*]}. Run this, and then try again:"
  if command -v apt-get >/dev/null 2>&1; then
    [[ -n "${may_install-yes}" ]] || die "$advice sudo apt-get install ${packages[*]}"
    apt_install "${packages[@]}" libc6-dev
  elif [[ "$(uname -s)" == Darwin ]]; then
    die "$advice xcode-select --install"
  elif command -v dnf >/dev/null 2>&1; then
    die "$advice sudo dnf install ${packages[*]}"
  else
    die "The build needs ${packages[*]}: use your system's package manager, then try again."
  fi
  has_cxx || die "clang++ still cannot compile a C++ program. To see why:
  echo '#include <string>' | clang++ -x c++ -fsyntax-only -"
}

# Succeeds if RocksDB was compiled from the source in the profile's folder $1.
has_compiled_rocksdb() { compgen -G "$1/build/librocksdb-sys-*/out/librocksdb.a" >/dev/null; }
