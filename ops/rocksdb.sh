# shellcheck shell=bash
# A prebuilt RocksDB for tests, which saves a cold build about 11 processor minutes. Binaries for
# users are always built from the source. Sourced after ops/needs.sh, never run.

# conda-forge's build of the version in Cargo.lock, and the C++ library that it was built against.
readonly ROCKSDB_VERSION=11.8.1
readonly ROCKSDB_PACKAGES=("rocksdb=$ROCKSDB_VERSION=h5280e37_1_default"
  libstdcxx-devel_linux-64=14.4.0=ha5b54cb_107)
readonly COMPRESSORS=(libsnappy-dev libzstd-dev liblz4-dev zlib1g-dev)
readonly ROCKSDB_CHECKSUMS="\
8fede0587dfe3c34d9de2c511440970501919d27f2f97b1f19a3e169078fa39b  librocksdb.a
dbbbf9936b4630a2f88c6bf3d30bd5a3aa3ef04cfce4b3b6c6adb4d2d8a1ce49  libstdc++.a"

# Puts the libraries into the folder $1. All are static, because tests copy the nexus binary into
# containers and to other users.
install_rocksdb() (
  mkdir -p "$1" && cd "$1" || return
  trap 'rm -rf packages' EXIT
  timeout 300 micromamba create --quiet --yes --no-deps --override-channels --channel conda-forge \
    --prefix "$1/packages" "${ROCKSDB_PACKAGES[@]}" >&2 \
    && cp packages/lib/librocksdb.a packages/lib/gcc/*/*/libstdc++.a . \
    && sha256sum --check --quiet <<<"$ROCKSDB_CHECKSUMS" \
    && strip --strip-debug libstdc++.a \
    && { dpkg -s "${COMPRESSORS[@]}" >/dev/null 2>&1 || apt_install "${COMPRESSORS[@]}"; } \
    || return
  # A linker script, which `-lrocksdb` finds first.
  printf 'GROUP("%s" "%s" -l:libsnappy.a -l:libzstd.a -l:liblz4.a -l:libz.a)\n' \
    "$1/librocksdb.a" "$1/libstdc++.a" >librocksdb.so
)

# Sets ROCKSDB_LIB_DIR if this machine can use the prebuilt library.
use_prebuilt_rocksdb() {
  local folder="${XDG_CACHE_HOME:-$HOME/.cache}/nexus/rocksdb-$ROCKSDB_VERSION"
  [[ -z "${ROCKSDB_LIB_DIR:-}${ROCKSDB_COMPILE:-}" ]] || return 0
  grep -qF "+$ROCKSDB_VERSION\"" Cargo.lock \
    || die "Cargo.lock no longer has RocksDB $ROCKSDB_VERSION: update ops/rocksdb.sh"
  if [[ ! -e "$folder/librocksdb.so" ]]; then
    [[ "$(uname -sm)" == "Linux x86_64" ]] && type micromamba apt-get >/dev/null 2>&1 || return 0
    if ! install_rocksdb "$folder"; then
      say "Cannot install the prebuilt RocksDB, so it is compiled from the source."
      return 0
    fi
  fi
  export ROCKSDB_LIB_DIR=$folder
}
