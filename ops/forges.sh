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
  if ! command -v micromamba >/dev/null 2>&1; then
    missing "pull requests" "micromamba is not installed"
    return 0
  fi
  say "Installing into $NEXUS_TEST_FORGES: ${FORGE_PACKAGES[*]}"
  timeout 600 micromamba create --quiet --yes --override-channels --channel conda-forge \
    --prefix "$NEXUS_TEST_FORGES" "${FORGE_PACKAGES[@]}" >&2 \
    || missing "pull requests" "micromamba could not install Gitea, gh and glab"
}
