#!/bin/sh
# Corepack would put its shims beside itself, which is read-only in the sandbox.
case "$1: $* " in
*" --install-directory"*) ;;
enable:* | disable:*) mkdir -p "$HOME/.local/bin" && set -- "$@" --install-directory "$HOME/.local/bin" ;;
esac
exec '@PROGRAM@' "$@"
