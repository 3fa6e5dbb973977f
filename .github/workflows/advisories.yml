# Advisories appear without a commit, so this check runs on a schedule and never blocks a change.
name: Advisories

on:
  schedule:
    - cron: "43 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - uses: mamba-org/setup-micromamba@v2
      - name: Install the version of cargo-deny that ops/test uses
        run: |
          source ops/linters.sh
          micromamba create --yes --override-channels --channel conda-forge \
            --prefix "$DENY_FOLDER" "cargo-deny=$DENY_VERSION"
          echo "$DENY_FOLDER/bin" >>"$GITHUB_PATH"
      - run: cargo-deny --locked check --config .cargo/deny.toml advisories
