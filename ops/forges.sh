# shellcheck shell=bash
# A real Gitea, gh and glab for the tests of pull requests. The tests start Gitea themselves, on
# loopback. Sourced by ops/test, never run.

# conda-forge's builds, at the versions that the tests were written against.
readonly FORGE_PACKAGES=(gitea=1.25.5 gh=2.102.0 glab=1.91.0)
export NEXUS_TEST_FORGES="${NEXUS_TEST_FORGES:-${XDG_CACHE_HOME:-$HOME/.cache}/nexus/forges}"

has_forges() {
  local package
  for package in "${FORGE_PACKAGES[@]}"; do
    compgen -G "$NEXUS_TEST_FORGES/conda-meta/${package/=/-}-*.json" >/dev/null || return 1
  done
}

need_forges() {
  has_forges && return 0
  if [[ -z "$(conda_client)" ]]; then
    missing "pull requests" "install micromamba, mamba or conda"
    return 0
  fi
  say "Installing into $NEXUS_TEST_FORGES: ${FORGE_PACKAGES[*]}"
  conda_create "$NEXUS_TEST_FORGES" "${FORGE_PACKAGES[@]}" \
    || missing "pull requests" "conda could not install Gitea, gh and glab"
}
