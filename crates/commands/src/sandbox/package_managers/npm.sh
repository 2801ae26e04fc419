#!/bin/sh
# Adapts npm to the sandbox. A prefix in the environment would hide the host's global packages and settings.
npm='@PROGRAM@'
is_global=false
is_writing=false
for argument; do
    case $argument in
    -- | run | run-script | exec | test | start) break ;;
    -g | --global | --location=global) is_global=true ;;
    link | ln) is_global=true is_writing=true ;;
    i | install | add | un | uninstall | remove | rm | r | up | update | upgrade | dedupe | prune | fix | init | shrinkwrap) is_writing=true ;;
    esac
done

if $is_global; then
    if { $is_writing || [ -d "$HOME/.local/lib/node_modules" ]; } && ! { prefix=$("$npm" prefix --global) && mkdir -p "$prefix" && [ -w "$prefix" ]; }; then
        npm_config_globalconfig=$("$npm" config get globalconfig)
        export npm_config_globalconfig npm_config_prefix="$HOME/.local"
        mkdir -p "$HOME/.local/lib"
    fi
elif $is_writing && [ -d /var/project ]; then
    # npm calls a project without a name after its directory, and writes that into the lock file.
    directory=$(pwd -P)
    case $directory/ in
    /workspace/*) node -e 'require("/workspace/package.json").name.length' 2>/dev/null || cd /var/project/*"${directory#/workspace}" || : ;;
    esac
fi
exec "$npm" "$@"
