# shellcheck shell=bash
# A real Gitea, gh and glab, and GitHub's API schemas, for the tests of pull requests. The tests
# start Gitea themselves, on loopback. Sourced by ops/test, never run.

# conda-forge's builds, at the versions that the tests were written against.
readonly FORGE_PACKAGES=(gitea=1.25.5 gh=2.102.0 glab=1.91.0)
# The schemas and validators of the local GitHub server, tests/clients/github/server.mjs.
readonly GITHUB_SCHEMA_PACKAGES=(@octokit/openapi@24.0.0 ajv@8.21.0 @octokit/graphql-schema@16.0.0
  graphql@16.16.0)
export NEXUS_TEST_FORGES="${NEXUS_TEST_FORGES:-${XDG_CACHE_HOME:-$HOME/.cache}/nexus/forges}"

has_forge_programs() {
  local package
  for package in "${FORGE_PACKAGES[@]}"; do
    compgen -G "$NEXUS_TEST_FORGES/conda-meta/${package/=/-}-*.json" >/dev/null || return 1
  done
}

has_github_schemas() {
  local stamp="$NEXUS_TEST_FORGES/schemas/installed"
  [[ -f "$stamp" && "$(<"$stamp")" == "${GITHUB_SCHEMA_PACKAGES[*]}" ]]
}

has_forges() {
  has_forge_programs && has_github_schemas
}

need_forge_programs() {
  has_forge_programs && return 0
  if [[ -z "$(conda_client)" ]]; then
    missing "pull requests" "install micromamba, mamba or conda"
    return 0
  fi
  say "Installing into $NEXUS_TEST_FORGES: ${FORGE_PACKAGES[*]}"
  conda_create "$NEXUS_TEST_FORGES" "${FORGE_PACKAGES[@]}" \
    || missing "pull requests" "conda could not install Gitea, gh and glab"
}

need_github_schemas() {
  has_github_schemas && return 0
  if ! command -v npm >/dev/null 2>&1; then
    missing "pull requests on GitHub" "install Node.js and npm"
    return 0
  fi
  local folder="$NEXUS_TEST_FORGES/schemas"
  say "Installing into $folder: ${GITHUB_SCHEMA_PACKAGES[*]}"
  if ! timeout 600 npm install --prefix "$folder" --save-exact --ignore-scripts --no-audit \
    --no-fund --loglevel=error "${GITHUB_SCHEMA_PACKAGES[@]}" >&2; then
    missing "pull requests on GitHub" "npm could not install GitHub's API schemas"
    return 0
  fi
  # The other descriptions take 400 MB.
  find "$folder/node_modules/@octokit/openapi/generated" -type f ! -name api.github.com.json -delete
  echo "${GITHUB_SCHEMA_PACKAGES[*]}" >"$folder/installed"
}

need_forges() {
  need_forge_programs
  # conda creates the folder, and the schemas are of no use without gh.
  if has_forge_programs; then need_github_schemas; fi
}
