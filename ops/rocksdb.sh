# shellcheck shell=bash
# A prebuilt RocksDB for the quick build, which saves about ten processor minutes. Optimised builds
# compile it from the source. Sourced after ops/needs.sh, never run.

# conda-forge's build of the version in Cargo.lock, and the libraries that it was built against.
readonly ROCKSDB_VERSION=11.8.1
readonly ROCKSDB_PACKAGES=("rocksdb=$ROCKSDB_VERSION=h5280e37_1_default"
  libstdcxx-devel_linux-64=14.4.0=ha5b54cb_107 zstd-static=1.5.7=hc11d045_6
  lz4-c-static=1.9.4=ha770c72_0 zlib=1.3.2=h25fd6f3_3)
readonly ROCKSDB_CHECKSUMS="\
8fede0587dfe3c34d9de2c511440970501919d27f2f97b1f19a3e169078fa39b  librocksdb.a
dbbbf9936b4630a2f88c6bf3d30bd5a3aa3ef04cfce4b3b6c6adb4d2d8a1ce49  libstdc++.a
dd8a067296210879fedc2e1b3f686f011bd02a1bc5578c2c04c8090155783041  libzstd.a
2aba760ad3fd6cf012485dd8e191512a9bc75871253e5be998e5f10820e65029  liblz4.a
0cb6858b38f47c578f0aee7a320fbc694b140b3c0a28d38790b2e99975a6bace  libz.a"
readonly ROCKSDB_ADDITIONS=$PWD/ops/rocksdb
readonly ROCKSDB_FOLDER="${XDG_CACHE_HOME:-$HOME/.cache}/nexus/rocksdb-$ROCKSDB_VERSION-sse4.2"

# Prints the folder of the crate that has RocksDB's source, after downloading it.
rocksdb_crate() {
  cargo metadata --locked --format-version 1 --filter-platform host-tuple \
    | grep -o '"manifest_path":"[^"]*/librocksdb-sys-[^"/]*' | cut -d '"' -f 4
}

# Puts the verified libraries into the current folder. All are static, because invites copy the
# nexus binary to other machines.
download_rocksdb() {
  conda_create "$PWD/packages" --no-deps "${ROCKSDB_PACKAGES[@]}" \
    && cp packages/lib/lib{rocksdb,zstd,lz4,z}.a packages/lib/gcc/*/*/libstdc++.a . \
    && sha256sum --check --quiet <<<"$ROCKSDB_CHECKSUMS" >&2 \
    && strip --strip-debug libstdc++.a
}

# Adds what the packages lack, from the crate in folder $1: hardware checksums, and a static Snappy.
complete_rocksdb() {
  local compile=("$(cxx_compiler)" -c -O2 -fPIC -DNDEBUG -w)
  "${compile[@]}" -std=c++20 -msse4.2 -DROCKSDB_PLATFORM_POSIX -DOS_LINUX -I "$1/rocksdb" \
    -I "$1/rocksdb/include" "$1/rocksdb/util/crc32c.cc" -o crc32c.cc.o \
    && "${compile[@]}" -std=c++11 -I "$1" "$ROCKSDB_ADDITIONS/snappy.cc" \
    && ar rs librocksdb.a crc32c.cc.o snappy.o \
    || return
  # A linker script, which `-lrocksdb` finds first. The names are relative to its folder.
  echo 'GROUP(librocksdb.a libstdc++.a libzstd.a liblz4.a libz.a)' >librocksdb.so
}

# Succeeds if a program links, opens a database, and gets hardware checksums.
probe_rocksdb() {
  cc "$ROCKSDB_ADDITIONS/probe.c" -I packages/include -L . -lrocksdb -lm -ldl -pthread -o probe \
    && ./probe database && grep -q 'Fast CRC32 supported: Supported' database/LOG
}

# The folder appears only when it is complete, so an interrupted run leaves nothing to trip over.
install_rocksdb() (
  crate=$(rocksdb_crate) && mkdir -p "${ROCKSDB_FOLDER%/*}" \
    && staging=$(mktemp -d "$ROCKSDB_FOLDER.XXXXXX") || return
  trap 'rm -rf "$staging"' EXIT
  cd "$staging" && download_rocksdb && complete_rocksdb "$crate" && probe_rocksdb \
    && mkdir ready && mv ./*.a librocksdb.so ready || return
  [[ -d "$ROCKSDB_FOLDER" ]] || mv -T ready "$ROCKSDB_FOLDER"
)

# Sets ROCKSDB_LIB_DIR if this machine can use the prebuilt library.
use_prebuilt_rocksdb() {
  [[ -z "${ROCKSDB_LIB_DIR:-}${ROCKSDB_COMPILE:-}" ]] || return 0
  grep -qF "+$ROCKSDB_VERSION\"" Cargo.lock \
    || die "Cargo.lock no longer has RocksDB $ROCKSDB_VERSION: update ops/rocksdb.sh"
  if [[ ! -d "$ROCKSDB_FOLDER" ]]; then
    [[ "$(uname -sm)" == "Linux x86_64" && -n "$(conda_client)" ]] || return 0
    # Switching from a compiled RocksDB would build most of nexus again.
    ! has_compiled_rocksdb "$CARGO_TARGET_DIR/debug" || return 0
    say "Downloading RocksDB $ROCKSDB_VERSION from conda-forge into $ROCKSDB_FOLDER"
    if ! install_rocksdb; then
      say "Cannot use the prebuilt RocksDB, so it is compiled from the source."
      return 0
    fi
  fi
  export ROCKSDB_LIB_DIR=$ROCKSDB_FOLDER
}
