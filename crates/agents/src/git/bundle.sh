#!/bin/bash
# Bundles the agent's commits, and one more with its uncommitted changes. Runs on a disposable copy of the workspace.
# Arguments: "true" to include the project's history, then that commit's message and time.
# In $work, reads the paths of the agent's diff from `changed`, and those that began without CRLF from `without-crlf`.
# Writes `bundle`, and the paths in its new commits: `touched` and `new-directories`.
set -euo pipefail
is_full=$1
message=$2
export GIT_AUTHOR_DATE="@$3 +0000" GIT_COMMITTER_DATE="@$3 +0000" GIT_NO_REPLACE_OBJECTS=1
work=.git/mcp-v8/bundle

fail() {
    echo "$1"
    exit 1
}

# Turns object ids into exclusions for rev-list, without those that the workspace has pruned.
exclusions() {
    git cat-file --batch-check='^%(objectname)' | sed -n '/^\^/p'
}

new_commits() {
    git rev-list --ignore-missing HEAD --stdin <"$work/known"
}

touched_paths() {
    new_commits | git diff-tree --stdin -r -c --root --no-commit-id --no-renames --name-only -z | sort -zu
}

# Prints the paths on standard input that have CRLF in the commit $1. Finding none is not a failure.
with_crlf() {
    { xargs -0r git --literal-pathspecs grep --no-color -lzI -e $'\r$' "$1" -- || true; } | cut -z -d: -f2- | sort -z
}

# Refuses to store the CRLF of a checkout in files that have LF in the project's commit $1.
check_line_endings() {
    local path
    git diff-tree -r --diff-filter=M --name-only -z "$1" HEAD | sort -z | comm -z -12 - "$work/touched" |
        comm -z -23 - "$work/without-crlf" | with_crlf HEAD >"$work/crlf"
    with_crlf "$1" <"$work/crlf" >"$work/old-crlf"
    comm -z -23 "$work/crlf" "$work/old-crlf" >"$work/converted"
    if IFS= read -rd '' path <"$work/converted"; then
        fail "the branch would change the line endings of $path to CRLF, because the workspace lacks the git setting that converts them: apply the files instead, and set core.autocrlf in the project's .git/config for later agents"
    fi
}

if [[ -f .git/mcp-v8/refs ]]; then
    sed '/ BRANCH$/d; s/ .*//' .git/mcp-v8/refs | exclusions >"$work/known"
elif [[ $is_full == true ]]; then
    : >"$work/known"
else
    fail "the workspace does not have the project's history: apply the files instead, or request a full bundle"
fi

export GIT_INDEX_FILE=$PWD/$work/index
head=$(git rev-parse -q --verify HEAD) || true
git read-tree "${head:---empty}"
# A partial clone lacks the contents of the files that are not checked out.
old_tree=$(git write-tree --missing-ok)
mapfile -d '' submodules < <(git ls-files -sz | sed -zn 's/^160000 [^\t]*\t//p')

# A file that was committed and then restored is not in the diff. All other uncommitted changes are the person's.
touched_paths >"$work/touched"
git ls-files -z --modified --others --exclude-standard | sort -zu | comm -z -12 - "$work/touched" >>"$work/changed"
while IFS= read -rd '' path; do
    for submodule in "${submodules[@]}"; do
        if [[ $path/ == "$submodule"/* ]]; then
            fail "a bundle cannot hold the changes in the submodule $submodule: apply the files instead"
        fi
    done
    if [[ -f $path || -L $path ]]; then
        printf '%s\0' "$path" >&3
    else
        printf '%s\0' "$path" >&4
    fi
done <"$work/changed" 3>"$work/present" 4>"$work/absent"
git update-index --force-remove -z --stdin <"$work/absent"
git update-index --add --replace -z --stdin <"$work/present"
tree=$(git write-tree --missing-ok)
if [[ $tree != "$old_tree" ]]; then
    head=$(git commit-tree --no-gpg-sign ${head:+-p "$head"} -m "$message" "$tree")
    git update-ref --no-deref HEAD "$head"
fi

touched_paths >"$work/touched"
git check-attr -z --stdin filter <"$work/touched" >"$work/filters"
while IFS= read -rd '' path && read -rd '' _ && read -rd '' filter; do
    if [[ $filter != unspecified && $filter != unset && -e $path ]]; then
        fail "$path needs the filter $filter, which does not run in the workspace: apply the files instead"
    fi
done <"$work/filters"

base=$(git rev-list --ignore-missing --boundary HEAD --stdin <"$work/known" | sed -n 's/^-//p' | xargs -r git rev-list --topo-order -1)
: >"$work/new-directories"
if [[ -n $base ]]; then
    check_line_endings "$base"
    git diff-tree -r -t --diff-filter=A --name-only -z "$base" HEAD | sort -z | comm -z -23 - "$work/touched" >"$work/new-directories"
fi

if [[ $is_full == true ]]; then
    touch .git/shallow
    exclusions <.git/shallow >"$work/known"
fi
commits=$(new_commits)
[[ -n $commits ]] || fail "the agent has no commits or changes that the project lacks"
git bundle create -q "$work/bundle" HEAD --stdin <"$work/known"
