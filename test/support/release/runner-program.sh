#!/bin/bash
# Stands in for a program on a GitHub runner, under that program's name. gh and cosign are fakes that keep their state
# in $FAKE_STATE; the other programs are real. Kills its caller after an operation that starts with $INTERRUPT_AFTER.
set -euo pipefail
program=${0##*/}
release=$FAKE_STATE/release

fail() { echo "$1" >&2; exit 1; }

finish() {
  echo "$1" >> "$FAKE_STATE/operations"
  if [[ -n ${INTERRUPT_AFTER:-} && $1 == "$INTERRUPT_AFTER"* ]]; then
    kill -KILL $PPID
    exit 1
  fi
}

verify() {
  local digest=${1#*@}
  [[ $1 == oci://* ]] || digest=sha256:$(sha256sum "$1" | cut -d ' ' -f 1)
  grep -qxF "$digest ${*:2}" "$FAKE_STATE/attestations" || fail "Error: no attestations found"
}

upload() {
  for file in "${@:6}"; do
    [[ $5 == --clobber || ! -e $release/assets/${file##*/} ]] || fail "asset already exists"
    cp "$file" "$release/assets"
    finish "uploaded ${file##*/}"
  done
}

github() {
  [[ -n ${GH_TOKEN:-} ]] || fail "gh: set the GH_TOKEN environment variable"
  [[ ! -e $FAKE_STATE/outage ]] || fail "HTTP 502: Bad Gateway"
  case "$1 $2" in
    "attestation verify") verify "${@:3}" ;;
    "release view")
      [[ -d $release ]] || fail "release not found"
      echo "{\"isDraft\": $(< "$release/is-draft"), \"assets\": [$(find "$release/assets" -type f -printf '{}\n' | paste -sd ,)]}"
      ;;
    "release create")
      mkdir "$release" "$release/assets"
      if [[ " $* " == *" --draft "* ]]; then echo true; else echo false; fi > "$release/is-draft"
      ;;
    "release upload") upload "$@" ;;
    "release download") cp "$release"/assets/* "${5#--dir=}" ;;
    "release edit") echo "${5#--draft=}" > "$release/is-draft" ;;
    *) fail "unknown command: $*" ;;
  esac
}

case $program in
  sudo) exec "$@" ;;
  gh) github "$@" ;;
  cosign) echo "${*: -1}" >> "$FAKE_STATE/signatures" ;;
  *) PATH=${PATH#*:} "$program" "$@" ;;
esac
finish "$program $*"
