name: Test

on:
  push:
    branches: [main]
  pull_request:
  # A weekly run with the newest agents notices a vendor's change before users do.
  schedule:
    - cron: "17 5 * * 1"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CARGO_TARGET_DIR: ${{ github.workspace }}/target
  NEXUS_TEST_NEWEST_AGENTS: ${{ github.event_name == 'schedule' && 'yes' || '' }}

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # Real agents work on a clone of this history in some tests.
          fetch-depth: 0
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      # For the prebuilt RocksDB, Gitea, gh and glab.
      - uses: mamba-org/setup-micromamba@v2
      - name: Allow user namespaces, for the agents' sandboxes and the network tests
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Free disk space for the build, the real agents and the container images
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Test as root, because CI skips no test of containers or network namespaces
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ops/test --full
      - name: Return the build to the user who saves the cache
        if: always()
        run: sudo chown -R "$USER" "$CARGO_TARGET_DIR" ~/.cargo

  macos:
    runs-on: macos-15
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: cargo clippy --locked --all-targets -- -D warnings
      # Without CI, tests that need Linux tools or the real clients skip themselves.
      # The default temporary folder is behind a symlink, and too long for Unix sockets.
      - run: env -u CI TMPDIR=/private/tmp sh -c 'ops/test && ops/test --shards 180'
