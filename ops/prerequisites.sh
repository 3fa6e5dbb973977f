# shellcheck shell=bash
# Installs the programs that `ops/test --full` needs. Sourced by ops/test, which defines `missing`.

# Installs the package $1 for the tests of $2, unless the command that follows succeeds.
need_package() {
  "${@:3}" >/dev/null 2>&1 && return 0
  if command -v apt-get >/dev/null 2>&1; then
    (apt_install "$1") || missing "$2" "apt-get could not install $1"
  else
    missing "$2" "install the package $1"
  fi
}

# Succeeds if the folder $1 has the packages that follow, each given as NAME@VERSION.
has_npm_packages() {
  local package
  for package in "${@:2}"; do
    grep -qsF "\"version\": \"${package##*@}\"" "$1/node_modules/${package%@*}/package.json" \
      || return 1
  done
}

# The real clients, at the versions that the tests were written against.
CLIENTS=(@anthropic-ai/claude-code@2.1.358 @openai/codex@0.177.3 @devcontainers/cli@0.91.0)
[[ -z "${NEXUS_TEST_NEWEST_AGENTS:-}" ]] \
  || CLIENTS=(@anthropic-ai/claude-code@latest @openai/codex@latest "${CLIENTS[2]}")
readonly CLIENTS
export NEXUS_TEST_CLIENTS="${NEXUS_TEST_CLIENTS:-${XDG_CACHE_HOME:-$HOME/.cache}/nexus/clients}"
need_clients() {
  has_npm_packages "$NEXUS_TEST_CLIENTS" "${CLIENTS[@]}" && return 0
  if ! command -v npm >/dev/null 2>&1; then
    missing "the real clients" "npm is not installed"
  else
    say "Installing the real clients into $NEXUS_TEST_CLIENTS: ${CLIENTS[*]}"
    mkdir -p "$NEXUS_TEST_CLIENTS"
    timeout 600 npm install --prefix "$NEXUS_TEST_CLIENTS" --no-audit --no-fund --loglevel=error \
      "${CLIENTS[@]}" >&2 || missing "the real clients" "npm could not install them"
  fi
}

# The official SDKs of MCP, the Node.js that they need (Debian's is older), and what checks pages
# for people who cannot see them.
readonly SDKS=(node@22.23.3 @modelcontextprotocol/client@2.4.0
  @modelcontextprotocol/conformance@0.2.0-alpha.12 axe-core@4.14.1) PYTHON_SDK=mcp==2.3.0
export NEXUS_TEST_SDKS="${NEXUS_TEST_SDKS:-${XDG_CACHE_HOME:-$HOME/.cache}/nexus/sdks}"
need_sdks() {
  if [[ -d "$NEXUS_TEST_SDKS/node_modules/@modelcontextprotocol/client" \
    && -d "$NEXUS_TEST_SDKS/node_modules/@modelcontextprotocol/conformance" \
    && -d "$NEXUS_TEST_SDKS/node_modules/axe-core" \
    && -e "$NEXUS_TEST_SDKS/python/ready" ]]; then
    return 0
  fi
  if ! command -v npm >/dev/null 2>&1 || ! command -v python3 >/dev/null 2>&1; then
    missing "the official SDKs" "npm or python3 is not installed"
    return 0
  fi
  say "Installing the official SDKs into $NEXUS_TEST_SDKS: ${SDKS[*]} $PYTHON_SDK"
  mkdir -p "$NEXUS_TEST_SDKS"
  timeout 600 npm install --prefix "$NEXUS_TEST_SDKS" --no-audit --no-fund --loglevel=error \
    "${SDKS[@]}" >&2 || missing "the TypeScript SDK" "npm could not install it"
  if python3 -m venv "$NEXUS_TEST_SDKS/python" >&2 \
    && timeout 600 "$NEXUS_TEST_SDKS/python/bin/pip" install --quiet "$PYTHON_SDK" >&2; then
    touch "$NEXUS_TEST_SDKS/python/ready"
  else
    missing "the Python SDK" "pip could not install it"
  fi
}

# The other coding agents. They run on the Node.js of the SDKs.
readonly AGENTS=(@google/gemini-cli@0.72.0 @opencode/cli@2.2.5 @github/copilot@1.0.102
  @qwen-code/qwen-code@0.24.4 @earendil-works/pi-coding-agent@1.10.0)
export NEXUS_TEST_AGENTS="${NEXUS_TEST_AGENTS:-${XDG_CACHE_HOME:-$HOME/.cache}/nexus/agents}"
need_agents() {
  # npm writes this file last.
  [[ -e "$NEXUS_TEST_AGENTS/node_modules/.package-lock.json" ]] && return 0
  if ! command -v npm >/dev/null 2>&1; then
    missing "the other agents" "npm is not installed"
  else
    say "Installing the other agents into $NEXUS_TEST_AGENTS: ${AGENTS[*]}"
    mkdir -p "$NEXUS_TEST_AGENTS"
    PATH="$NEXUS_TEST_SDKS/node_modules/node/bin:$PATH" timeout 600 npm install \
      --prefix "$NEXUS_TEST_AGENTS" --no-audit --no-fund --loglevel=error "${AGENTS[@]}" >&2 \
      || missing "the other agents" "npm could not install them"
  fi
}

# The agent frameworks of the slow tests. Each needs another version of the Python SDK.
readonly FRAMEWORKS=("openai-agents==0.30.0" "langchain-mcp-adapters==0.3.2 langchain[openai]")
need_frameworks() {
  local list packages folder
  for list in "${FRAMEWORKS[@]}"; do
    read -r -a packages <<<"$list"
    folder="$NEXUS_TEST_SDKS/${list%%==*}"
    [[ -e "$folder/ready" ]] && continue
    say "Installing $list into $folder"
    if python3 -m venv "$folder" >&2 \
      && timeout 600 "$folder/bin/pip" install --quiet "${packages[@]}" >&2; then
      touch "$folder/ready"
    else
      missing "${list%%==*}" "pip could not install it"
    fi
  done
}

need_all() {
  # nexus and its invite script run these, so their tests are never skipped.
  command -v git >/dev/null 2>&1 || apt_install git
  command -v curl >/dev/null 2>&1 || apt_install curl
  need_package bubblewrap "the sandbox" command -v bwrap
  need_package postgresql "a task's database" compgen -G '/usr/lib/postgresql/*/bin/initdb'
  need_package socat "Claude Code's own sandbox" command -v socat
  need_package iproute2 "network namespaces" command -v ip
  need_package wireguard-go "phones over WireGuard" command -v wireguard-go
  need_package wireguard-tools "phones over WireGuard" command -v wg
  need_package openssl "a phone's trusted certificate" command -v openssl
  need_package git-lfs "Git LFS" command -v git-lfs
  need_package tmux "agents in a terminal" command -v tmux
  need_package dbus "machines that sleep" command -v dbus-daemon
  need_package chromium "the web UI" command -v chromium
  need_package systemd "the service" test -e /lib/systemd/systemd
  need_package sqlite3 "rewound Codex sessions" command -v sqlite3
  need_package openssh-client "signed commits" command -v ssh-keygen
  need_package npm "the npm package" command -v npm
  # The test of the packages has only the system's folders in its PATH.
  need_package python3-venv "the Python package" /usr/bin/python3 -c 'import ensurepip'
  need_package python3-fusepy "disks that ignore case" /usr/bin/python3 -c 'import fusepy'
  need_clients
  need_sdks
  need_agents
  need_forges
  need_containers
}
