# Steps that tell how long they took, servers that end with them, and what is tried of a program. Sourced from the top of
# the repository by .ci/release-part and several suites.
started=$SECONDS
logs=$(mktemp -d)
summary=()
servers=()
# What tests kill leaves no core: one among the sources would have the image built anew.
ulimit -c 0

finish() {
    local status=$? name
    set +e
    for name in "${servers[@]}"; do kill "$name" 2>/dev/null; done
    ((status)) || printf '\n=== all passed in %d s\n' $((SECONDS - started))
    ((${#summary[@]} == 0)) || printf '%s\n' "${summary[@]}"
    rm -rf "$logs"
    ((status == 0)) || echo "FAILED after $((SECONDS - started)) s"
    exit "$status"
}
trap finish EXIT
# After a fatal signal, `finish` would see the status of the last completed command, and report success.
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# step 'headline' command…
step() {
    local headline=$1 from=$SECONDS
    shift
    printf '\n=== %s\n' "$headline"
    summary+=("    ? s  $headline: failed")
    "$@"
    summary[-1]=$(printf '%5d s  %s' $((SECONDS - from)) "$headline")
}

need() { # program, Debian package
    command -v "$1" >/dev/null && return
    echo "$1 is missing: installing $2"
    if [[ ! ${apt_updated:-} ]]; then apt-get update -qq; apt_updated=1; fi
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$2" >/dev/null
    command -v "$1" >/dev/null
}

# Starts a server on a free port; sets `url` to where it listens.
serve() {
    local log home
    log=$(mktemp -p "$logs")
    home=$(mktemp -d -p "$logs")
    # What one server keeps is not another's.
    TMPDIR=$home XDG_DATA_HOME=$home "$@" >"$log" 2>&1 &
    servers+=($!)
    # A program that cargo builds first may need minutes until it listens.
    for _ in $(seq 20000); do
        url=$(grep -oEm1 'http://127\.0\.0\.1:[0-9]+' "$log" || true)
        [[ $url ]] && return
        kill -0 "${servers[-1]}" 2>/dev/null || break
        sleep 0.1
    done
    cat "$log" >&2
    echo "the server did not start: $*" >&2
    return 1
}

# Ends the server that was started last, and wants it to end well.
stop() {
    local server=${servers[-1]}
    unset 'servers[-1]'
    kill "$server"
    wait "$server"
}

first_session() { # what the README begins with, by this command
    serve "$@" --http-port 0
    local reply
    reply=$(curl -sS --fail-with-body -X POST "$url/api/exec" \
        -H 'Content-Type: application/json' -d '{"code":"1 + 2"}')
    echo "$reply"
    python3 -c 'import json, sys; reply = json.loads(sys.argv[1]); assert reply["result"] == 3, reply' "$reply"
    curl -sS --fail-with-body "$url/health"
    echo
    stop
}

commands() { # of this program
    [[ $("$1" exec '1 + 2') == 3 ]]
    [[ $(echo 'console.log("hi"); input.n * 2' | "$1" exec - --input '{"n": 21}') == $'hi\n42' ]]
    local status=0
    "$1" exec --timeout-secs 1 'for (;;);' || status=$?
    [[ $status == 124 ]]
    "$1" sandbox
}
