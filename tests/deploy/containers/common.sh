# What the trials of the image share; they source it. Each has a name of its own for all that it starts.
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
image=mcp-v8:latest
run=mcp-v8-test-$$
work=$(mktemp -d)
# Below those that cargo's tests take.
export MCP_V8_PUBLISH=127.0.0.1:$((11000 + RANDOM % 1000))
# The test image sets this too, but Compose 1 removes a listed variable that is unset.
export MCP_V8_VERIFY_STATES=false
compose=(docker-compose)
if docker compose version >/dev/null 2>&1; then compose=(docker compose); fi
compose+=(--project-name "$run")

finish() {
    local status=$?
    jobs -p | xargs -r kill 2>/dev/null || true
    if ((status)); then
        docker ps --all --quiet --filter "name=$run" | xargs -r -n1 docker logs --tail 20 >&2 || true
    fi
    docker ps --all --quiet --filter "name=$run" | xargs -r docker rm --force --volumes >/dev/null
    docker volume ls --quiet --filter "name=$run" | xargs -r docker volume rm >/dev/null
    docker network ls --quiet --filter "name=$run" | xargs -r docker network rm >/dev/null
    docker images --quiet --filter "label=test=$run" | xargs -r docker rmi --force >/dev/null || true
    rm -rf "$work"
    exit "$status"
}
trap finish EXIT
trap 'exit 130' INT TERM

ok() { echo "ok: $*"; }
fail() { echo "FAILED: $*" >&2; exit 1; }

# has_notices NAME: standard input contains our licences and the full third-party notices
has_notices() {
    python3 -c '
import pathlib, sys
shipped = sys.stdin.read()
files = [*pathlib.Path().glob("LICENSE-*"), *pathlib.Path("packaging/notices").iterdir()]
missing = [str(file) for file in files if file.read_text() not in shipped]
holders = ["Copyright Node.js contributors", "Copyright Joyent, Inc.", "Copyright Mathias Bynens", "Tokio Contributors",
           "For Zstandard software"]
missing += [holder for holder in holders if holder not in shipped]
sys.exit(f"missing: {missing}" if missing else 0)' || fail "$1 lacks licence notices"
    ok "$1 has all licence notices"
}

# exec URL JSON: the reply of /api/exec
exec_code() { curl -sS --max-time 60 -X POST "$1/api/exec" -H 'Content-Type: application/json' -d "$2"; }

# in_session URL CODE: the same, in the session that is to be kept
in_session() { exec_code "$1" "{\"session\": \"kept\", \"code\": \"$2\"}"; }

# has REPLY FIELD VALUE
has() {
    python3 - "$@" <<'P'
import json, sys
reply, field, value = json.loads(sys.argv[1]), sys.argv[2], json.loads(sys.argv[3])
for name in field.split("."):
    reply = reply[name]
sys.exit(0 if reply == value else f"{field} is {reply!r}, not {value!r}, in {sys.argv[1][:600]}")
P
}

# served URL: waits until a node takes requests there
served() {
    for _ in $(seq 300); do
        ! curl -sf --max-time 5 "$1/readyz" >/dev/null || return 0
        sleep 0.2
    done
    fail "nobody answers at $1"
}

# healthy CONTAINER: waits until its own check says so
healthy() {
    local state
    for _ in $(seq 60); do
        state=$(docker inspect --format '{{.State.Status}} {{.State.Health.Status}}' "$1")
        case $state in
        'running healthy') return ;;
        running*) sleep 1 ;;
        *) break ;;
        esac
    done
    fail "$1 is $state"
}

# start NAME PORT arguments of docker run…: sets `url`
start() {
    local name=$run-$1 port=$2
    shift 2
    docker run --detach --name "$name" --publish "127.0.0.1::$port" "$@" >/dev/null
    url=http://$(docker port "$name" "$port/tcp" | head -1)
    served "$url"
}
