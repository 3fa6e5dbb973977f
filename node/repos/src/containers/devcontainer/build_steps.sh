# shellcheck shell=sh disable=SC2154 # commands.rs sets $stubs, and appends the calls.
# The functions of the build that runs a dev container's creation commands.

# Runs the command $2, and writes the file that a workspace sources before it repeats step $1.
step() {
  if /bin/sh -c "$2"; then
    cat >"$stubs/step-$1" <<END
PATH=$stubs:\$PATH
trap '[ \$? = 0 ] || echo "nexus: this command of devcontainer.json passed when the image was" \
"built, and failed when it ran again in the workspace, without root privileges: make it skip" \
"work that is already done, or move that work to a Dockerfile" >&2' EXIT
END
    return
  fi
  cat >"$stubs/step-$1" <<'END'
echo "nexus: this command of devcontainer.json failed when the image was built, so its changes" \
  "to the system do not last: append '# nexus-build' to it to build again and see the error" >&2
END
  return 1
}

# Writes a stub for each argument. Scripts choose a package manager by looking for it, so missing
# programs get no stub.
write_stubs() {
  cat >"$stubs/skip" <<'END'
#!/bin/sh
echo "skipped ${0##*/}: it ran when the image was built" >&2
# In `curl URL | sudo tar -x`, curl fails if nothing reads its output. But in `curl URL | sh`, the
# pipe holds the rest of the calling script, and the output of `yes` never ends.
if [ -p /dev/stdin ] && ! [ /dev/stdin -ef "/proc/$PPID/fd/0" ]; then
  head -c 1073741824 >/dev/null
fi
END
  for program; do
    if command -v "$program" >/dev/null; then ln -sf skip "$stubs/$program"; fi
  done
  chmod 755 "$stubs" "$stubs/skip"
}
