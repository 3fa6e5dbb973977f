# shellcheck shell=bash
# What a build of nexus needs, and where it goes. Sourced by other scripts, never run.

# The build's output is kept out of the checkout, so that a fresh clone does not compile RocksDB
# again.
CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/nexus/target}"
[[ "$CARGO_TARGET_DIR" == /* ]] || CARGO_TARGET_DIR="$PWD/$CARGO_TARGET_DIR"
export CARGO_TARGET_DIR

# Roughly how many C++ files RocksDB has; only used to show progress.
readonly ROCKSDB_FILES=340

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

has_libclang() {
  [[ -n "${LIBCLANG_PATH:-}" ]] && return 0
  local place
  for place in /usr/lib/llvm*/lib /usr/lib64/llvm*/lib /usr/lib /usr/lib64 /usr/lib/*-linux-gnu* \
    /usr/local/lib /opt/homebrew/opt/llvm/lib /usr/local/opt/llvm/lib \
    /Library/Developer/CommandLineTools/usr/lib \
    /Applications/Xcode.app/Contents/Developer/Toolchains/XcodeDefault.xctoolchain/usr/lib; do
    compgen -G "$place/libclang.so*" >/dev/null && return 0
    compgen -G "$place/libclang-*.so*" >/dev/null && return 0
    [[ -e "$place/libclang.dylib" ]] && return 0
  done
  return 1
}

# Whether a C++ program compiles: the compiler alone is not enough, since some systems have its
# headers in a package of their own.
has_cxx() {
  command -v clang >/dev/null 2>&1 && command -v clang++ >/dev/null 2>&1 || return 1
  printf '#include <string>\nstd::string s;\n' | clang++ -x c++ -fsyntax-only - 2>/dev/null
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

# Makes sure that the compilers are there: on Debian it installs the packages, elsewhere it prints
# the exact command.
need_compilers() {
  local packages=()
  has_cxx || packages+=(clang)
  has_libclang || packages+=(libclang-dev)
  command -v cc >/dev/null 2>&1 || packages+=(gcc libc6-dev)
  command -v make >/dev/null 2>&1 || packages+=(make)
  ((${#packages[@]} == 0)) && return 0
  if command -v apt-get >/dev/null 2>&1; then
    apt_install "${packages[@]}"
  elif [[ "$(uname -s)" == Darwin ]]; then
    die "RocksDB needs clang and libclang. Install them, then run this again:
  xcode-select --install
  brew install llvm    # only if libclang is still missing after that"
  elif command -v dnf >/dev/null 2>&1; then
    die "RocksDB needs clang and libclang. Install them, then run this again:
  sudo dnf install clang clang-devel gcc make"
  else
    die "RocksDB needs clang, clang++ and libclang; Rust needs a linker (cc); jemalloc needs make.
Install them with your system's package manager (Arch: pacman -S clang gcc make; Alpine: apk add
clang clang-dev g++ make; openSUSE: zypper install clang clang-devel gcc make), then try again."
  fi
  has_cxx || die "clang++ still cannot compile a C++ program. To see why:
  echo '#include <string>' | clang++ -x c++ -fsyntax-only -"
  has_libclang || die "libclang is still not found: set LIBCLANG_PATH to the folder that holds it"
}

# The output of the profile that is being built.
build_folder="$CARGO_TARGET_DIR/debug"

rocksdb_is_built() {
  [[ -z "${ROCKSDB_LIB_DIR:-}" ]] || return 0
  compgen -G "$build_folder/build/librocksdb-sys-*/out/librocksdb.a" >/dev/null
}

# Says why the first build takes long, and from then on shows progress every half minute. Sets
# `progress_pid`, or leaves it empty if RocksDB is already built.
progress_pid=""
progress_told=""
start_progress() {
  rocksdb_is_built && return 0
  if [[ -z "$progress_told" ]]; then
    say "
The first build takes 25 to 45 minutes on two cores: RocksDB, a C++ library of about $ROCKSDB_FILES
files, is compiled once. Later builds take seconds. It all goes to
$CARGO_TARGET_DIR (about 5 GB; delete it to get the space back).
"
    progress_told=yes
  fi
  local start=$SECONDS
  (
    trap 'kill $! 2>/dev/null; exit 0' TERM
    while ! rocksdb_is_built; do
      sleep 30 &
      wait $!
      count=$(find "$build_folder"/build/librocksdb-sys-*/out -name '*.o' 2>/dev/null \
        | wc -l)
      elapsed_since "$start"
      ((count == 0)) || say "  RocksDB: $count of about $ROCKSDB_FILES files compiled, $elapsed"
    done
  ) &
  progress_pid=$!
}

stop_progress() {
  [[ -z "$progress_pid" ]] && return 0
  # It may have ended by itself, and waiting for a job that was killed is not a failure.
  kill "$progress_pid" 2>/dev/null || true
  wait "$progress_pid" 2>/dev/null || true
  progress_pid=""
}
