# A tag publishes a release. A manual run only builds and tests. See ops/docs/dev/releasing.md.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag matches the version
        if: github.event_name == 'push'
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -n 1)
          if [[ "$GITHUB_REF_NAME" != "v$version" || ! "$version" =~ ^[0-9.]+$ ]]; then
            echo "::error::cannot release $version as $GITHUB_REF_NAME: tag version X.Y.Z as vX.Y.Z"
            exit 1
          fi
      - name: Install Rust for all targets
        run: |
          rustup toolchain install
          rustup target add aarch64-unknown-linux-gnu aarch64-apple-darwin x86_64-apple-darwin \
            x86_64-pc-windows-gnu
      - name: Allow user namespaces, for emulation
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Free disk space for five builds
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - run: ops/package --target all --to dist --repository "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist
          if-no-files-found: error

  test:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04-arm, formats: archive debian npm wheel }
          - { runner: macos-latest, formats: archive npm wheel }
          - { runner: macos-15-intel, formats: archive npm wheel }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with: { name: packages, path: dist }
      - run: ops/packaging/test-install dist ${{ matrix.formats }}

  # This runner has no Linux cluster. The build job tests messages and failover in Wine.
  test-windows:
    needs: build
    runs-on: windows-latest
    timeout-minutes: 20
    steps:
      - uses: actions/download-artifact@v4
        with: { name: packages, path: dist }
      - name: Install each package
        run: |
          python -m zipfile --extract dist/*.zip "with space"
          npm install --offline --no-audit --prefix npm ./dist/*-windows-x64-*.tgz \
            ./dist/nexus-lan-[0-9]*.tgz
          python -m venv wheel
          wheel/Scripts/pip install --no-index --only-binary :all: --find-links dist nexus-lan
      - name: Run the client from each package
        run: |
          # A well-formed token, for a node that is offline.
          token=$(printf 'nxa_%052d' 0 | tr 0 a) pin=$(printf '%064d' 0)
          export NEXUS_URL="nexus://$token@127.0.0.1:1?ca=$pin" NEXUS_NO_MDNS=1
          mkdir -p ~/.claude
          for folder in "with space"/* npm/node_modules/.bin wheel/Scripts; do
            client="$folder/nexus-client"
            "$client" --version
            "$client" install claude
            grep -r nexus-client ~/.claude/skills/nexus
            echo '{"jsonrpc":"2.0","id":1,"method":"ping"}' | "$client" mcp | grep '"result"'
            echo '{"hook_event_name":"Stop","session_id":"test"}' | "$client" hook claude
            "$client" uninstall
          done

  github:
    if: github.event_name == 'push'
    needs: [test, test-windows]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v4
        with: { name: packages, path: dist }
      - run: cd dist && sha256sum --check SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes dist/*

  npm:
    needs: github
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v4
        with: { name: packages, path: dist }
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - name: Publish the binaries, then the package that depends on them
        env:
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          # npm expands the variable itself, so the token is not written to disk.
          registry=$(npm config get registry)
          echo "${registry#*:}:_authToken=\${NODE_AUTH_TOKEN}" >>~/.npmrc
          version=${GITHUB_REF_NAME#v}
          for file in ./dist/nexus-lan-*-"$version".tgz "./dist/nexus-lan-$version.tgz"; do
            package="$(basename "$file" "-$version.tgz")@$version"
            # An earlier attempt may have published some of the packages.
            if [[ "$(npm view "$package" version 2>/dev/null)" != "$version" ]]; then
              npm publish --access public --provenance "$file"
            fi
          done

  pypi:
    needs: github
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v4
        with: { name: packages, path: dist }
      - run: mkdir wheels && mv dist/*.whl wheels
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: wheels
          skip-existing: true

  homebrew:
    if: vars.HOMEBREW_TAP != ''
    needs: github
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    steps:
      - uses: actions/checkout@v4
        with:
          repository: ${{ vars.HOMEBREW_TAP }}
          token: ${{ secrets.HOMEBREW_TAP_TOKEN }}
          path: tap
      - uses: actions/download-artifact@v4
        with: { name: packages, path: dist }
      - name: Push the formula
        working-directory: tap
        run: |
          mkdir -p Formula
          cp ../dist/nexus-lan.rb Formula
          git add Formula
          git config user.name "$GITHUB_ACTOR"
          git config user.email "$GITHUB_ACTOR@users.noreply.github.com"
          git diff --cached --quiet || git commit --message "nexus-lan ${GITHUB_REF_NAME#v}"
          git push
