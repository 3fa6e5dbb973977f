# shellcheck shell=bash
# The linters besides clippy. Sourced by ops/test, which defines `step` and `missing`.

# Counts a linter that is not installed as a skipped test. In CI that ends the run.
skip_linter() {
  missing "$1" "it could not be installed"
  printf '%s\t%s\t%s: not installed\n' $$ "$1" "$1" >>"$NEXUS_TEST_SKIPS"
  passed=$((passed + 1)) # closing_line moves it to the skipped count
}

# ESLint and TypeScript's checker, for the scripts of the web UI and the plugins of agents.
readonly BROWSER_SCRIPTS=(node/web/page/*.js) PLUGIN_SCRIPTS=(adapter/vendors/src/*/*.js)
readonly NPM_LAUNCHER=ops/packaging/launcher.cjs
readonly GITHUB_SERVER_SCRIPTS=(tests/clients/github/*.mjs)
readonly LINTERS=(node@22.23.3 eslint@10.17.0 @eslint/js@10.0.1 globals@17.15.1 typescript@7.1.2
  @types/node@26.6.12)
readonly LINTERS_FOLDER="${XDG_CACHE_HOME:-$HOME/.cache}/nexus/linters"
check_javascript() {
  local modules="$LINTERS_FOLDER/node_modules"
  if [[ ! -e "$modules/.bin/tsc" || ! -d "$modules/@types/node" ]]; then
    if ! timeout 600 npm install --prefix "$LINTERS_FOLDER" --no-audit \
      --no-fund --loglevel=error "${LINTERS[@]}" >&2; then
      skip_linter "ESLint and TypeScript"
      return 0
    fi
  fi
  local with_linters=(env PATH="$modules/.bin:$PATH" NODE_PATH="$modules")
  step eslint "${with_linters[@]}" eslint --config .config/eslint.config.cjs \
    "${BROWSER_SCRIPTS[@]}" "${PLUGIN_SCRIPTS[@]}" "$NPM_LAUNCHER" "${GITHUB_SERVER_SCRIPTS[@]}" \
    tests/clients/sdk_peer.mjs
  local tsc=("${with_linters[@]}" tsc --noEmit --allowJs --checkJs --strict --target es2022
    --module es2022)
  step "JavaScript types" "${tsc[@]}" "${BROWSER_SCRIPTS[@]}"
  step "JavaScript types of plugins" "${tsc[@]}" --lib es2022 --skipLibCheck \
    --typeRoots "$modules/@types" --types node "${PLUGIN_SCRIPTS[@]}" "$NPM_LAUNCHER"

  # The example imports the SDK, which is found only beside it.
  need_sdks
  [[ -d "$NEXUS_TEST_SDKS/node_modules" ]] || return 0
  cp ops/examples/bot.mts "$NEXUS_TEST_SDKS/bot.mts"
  step "types of the example" "${with_linters[@]}" tsc --noEmit --strict --target es2022 \
    --module nodenext --skipLibCheck --typeRoots "$modules/@types" --types node \
    "$NEXUS_TEST_SDKS/bot.mts"
}

readonly SHELL_SCRIPTS=(ops/containers.sh ops/cross.sh ops/install.sh ops/linters.sh ops/screenshot
  ops/smoke-test ops/container/devcontainer/nexus/install.sh tests/clients/task_agent.sh
  ops/suspend/build-image ops/suspend/run ops/suspend/task.sh
  ops/package ops/packaging/install.sh ops/packaging/emulate-arm ops/packaging/test-install
  node/repos/src/containers/devcontainer/build_steps.sh
  ops/src/self_test/agent.sh ops/src/self_test/remove.sh
  adapter/agents/src/containers/entry.sh ops/benchmark ops/fuzz ops/prove .ci/restore-mtimes
  ops/forges.sh ops/releases.sh ops/rocksdb.sh ops/test-runner ops/windows/smoke-test
  .ci/run ops/build.sh ops/prerequisites.sh ops/rocksdb/generate-bindings ops/src/demo/agent.sh
  ops/test ops/up ops/examples/ask.sh)
check_shell_scripts() {
  if ! command -v shellcheck >/dev/null 2>&1; then
    if ! command -v apt-get >/dev/null 2>&1 \
      || ! (apt_install shellcheck); then
      skip_linter ShellCheck
      return 0
    fi
  fi
  step shellcheck shellcheck --external-sources "${SHELL_SCRIPTS[@]}"
}

readonly PYTHON_SCRIPTS=(node/web/page/icons/render.py tests/clients/forward.py
  ops/old-data/*.py ops/suspend/*.py tests/clients/token_server.py tests/clients/model_schemas.py
  ops/packaging/*.py ops/windows/*.py ops/examples/bot.py tests/clients/sdk_peer.py
  tests/clients/frameworks/*.py
  adapter/agents/tests/agents/snapshots/folding_disk.py) RUFF=ruff==0.17.8
check_python_scripts() {
  local folder="$LINTERS_FOLDER/python"
  if [[ ! -x "$folder/bin/ruff" ]]; then
    if ! python3 -m venv "$folder" >&2 \
      || ! timeout 300 "$folder/bin/pip" install --quiet "$RUFF" >&2; then
      skip_linter ruff
      return 0
    fi
  fi
  step ruff "$folder/bin/ruff" check --no-cache "${PYTHON_SCRIPTS[@]}"
}

readonly DENY_VERSION=0.19.0 DENY_FOLDER="${XDG_CACHE_HOME:-$HOME/.cache}/nexus/cargo-deny"
install_cargo_deny() {
  say "Installing cargo-deny $DENY_VERSION into $DENY_FOLDER"
  # A prebuilt binary saves minutes of compiling.
  if [[ -n "$(conda_client)" ]] && conda_create "$DENY_FOLDER" "cargo-deny=$DENY_VERSION"; then
    return 0
  fi
  env -u CARGO_TARGET_DIR cargo install --locked --root "$DENY_FOLDER" "cargo-deny@$DENY_VERSION"
}

# Advisories are left out: they need the network, and change without a commit.
check_dependencies() {
  local deny="$DENY_FOLDER/bin/cargo-deny"
  if [[ ! -x "$deny" ]] && ! install_cargo_deny; then
    skip_linter cargo-deny
    return 0
  fi
  step "licences and bans" "$deny" --locked --log-level error check --config .cargo/deny.toml \
    licenses bans
}
