# shellcheck shell=bash
# Installs built binaries outside the build cache. Sourced after ops/needs.sh.

version_of() { "$1" --version 2>/dev/null | awk '{print $2}'; }

# Prints why the nexus in folder $2 must not be replaced by the one in $1, if there is a reason.
install_conflict() {
  local built="$1/nexus" installed="$2/nexus" new old
  [[ -e "$installed" ]] || return 0
  # Other projects have this name too, and their binary must not be run.
  if ! LC_ALL=C grep -qF NEXUS_ROOT "$installed"; then
    printf '%s is another program' "$installed"
    return 0
  fi
  new=$(version_of "$built")
  old=$(version_of "$installed")
  if [[ "$(printf '%s\n' "$old" "$new" | sort -V | tail -n 1)" != "$new" ]]; then
    printf '%s is version %s, newer than this checkout (%s)' "$installed" "$old" "$new"
  fi
}

# On macOS, signs file $1, a copy of the binary named $2. Stripping can invalidate the linker's
# signature, and the Local Network permission is recorded under the identifier.
sign_binary() {
  [[ "$(uname -s)" == Darwin ]] || return 0
  local identifier=lan.nexus.node
  [[ "$2" == nexus ]] || identifier="lan.nexus.${2#nexus-}"
  codesign --force --sign - --identifier "$identifier" "$1"
}

# Installs stripped copies of the binaries from folder $1 into folder $2, or says why not.
install_binaries() {
  local conflict name built installed staged
  conflict=$(install_conflict "$1" "$2")
  if [[ -n "$conflict" ]]; then
    say "Not installing into $2: $conflict."
    return 1
  fi
  mkdir -p "$2" || return 1
  for name in nexus-client nexus-hook nexus; do
    built="$1/$name" installed="$2/$name" staged="$2/.$name.$$"
    # A copy has the modification time of its build.
    if [[ -f "$installed" && ! -L "$installed" \
      && ! "$installed" -nt "$built" && ! "$installed" -ot "$built" ]]; then
      continue
    fi
    # A running binary can be replaced only by a rename.
    if ! { strip -o "$staged" "$built" && sign_binary "$staged" "$name" \
      && touch -r "$built" "$staged" && mv -f "$staged" "$installed"; }; then
      rm -f "$staged"
      say "Not installing into $2: cannot write $installed."
      return 1
    fi
  done
}

# Succeeds if the folder $1 has an optimised nexus. Every build without a notice is one.
has_optimised_build() {
  local version
  LC_ALL=C grep -qsF NEXUS_ROOT "$1/nexus" && version=$("$1/nexus" --version 2>/dev/null) \
    && [[ "$version" != *"quick build"* ]]
}

# Prints `quick` or `release`: the choice $2 if there is one, which is then remembered. Otherwise an
# optimised nexus in the folder $1 is kept, and then the last choice counts.
choose_build() {
  local record="${XDG_STATE_HOME:-$HOME/.local/state}/nexus/build"
  if [[ -n "$2" ]]; then
    { mkdir -p "${record%/*}" && echo "$2" >"$record"; } || say "Cannot remember --$2."
    echo "$2"
  elif has_optimised_build "$1" || grep -qsx release "$record"; then
    echo release
  else
    echo quick
  fi
}
