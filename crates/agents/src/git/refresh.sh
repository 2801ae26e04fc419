#!/bin/bash
# Moves the refs of the working trees in the arguments as the project's have moved, without losing a commit of the agent.
# The node has merged the files already. Each line of output is a warning for the caller.
set -euo pipefail
declare -A old new

is_ancestor() {
    git merge-base --is-ancestor "$1" "$2"
}

# Prints the commit that has both the workspace's commit $1 and the project's HEAD.
combined_commit() {
    local theirs=${new[HEAD]} tree
    if [[ -z $1 || $1 == "${old[HEAD]-}" ]] || is_ancestor "$1" "$theirs"; then
        echo "$theirs"
    elif is_ancestor "$theirs" "$1"; then
        echo "$1"
    else
        tree=$(git merge-tree --write-tree "$1" "$theirs" 2>/dev/null) &&
            git commit-tree --no-gpg-sign -p "$1" -p "$theirs" -m "Merge the project's changes" "$tree"
    fi
}

# Updates the refs that the agent has not moved, except the current branch $1.
follow_refs() {
    local name id
    local -A own=()
    while read -r id name; do own[$name]=$id; done < <(git for-each-ref --format='%(objectname) %(refname)')
    for name in "${!old[@]}"; do
        if [[ $name != "$1" && -z ${new[$name]-} && ${own[$name]-} == "${old[$name]}" ]]; then
            git update-ref -d "$name"
        fi
    done
    for name in "${!new[@]}"; do
        id=${new[$name]}
        if [[ $name == refs/* && $name != "$1" && $id != "${old[$name]-}" && $id != "${own[$name]-}" ]]; then
            git update-ref "$name" "$id" "${old[$name]-}" 2>/dev/null ||
                echo "$PWD: $name was not updated, because the agent has changed it too"
        fi
    done
}

follow_project() {
    local branch head target
    branch=$(git symbolic-ref -q HEAD) || true
    head=$(git rev-parse -q --verify HEAD) || true
    if [[ -z ${new[HEAD]-} || "${new[HEAD]} ${new[BRANCH]-}" == "${old[HEAD]-} ${old[BRANCH]-}" ]]; then
        follow_refs "$branch"
        return
    fi
    git update-ref PROJECT_HEAD "${new[HEAD]}"
    if [[ -f .git/MERGE_HEAD ]] && is_ancestor MERGE_HEAD PROJECT_HEAD; then
        rm .git/MERGE_HEAD
    fi
    if [[ -e .git/MERGE_HEAD || -e .git/rebase-merge || -e .git/rebase-apply ]] || ! target=$(combined_commit "$head"); then
        echo "$PWD: git could not merge the project's commits (PROJECT_HEAD), so their changes appear as uncommitted"
        follow_refs "$branch"
        return
    fi
    # The first form preserves what is staged.
    git read-tree -i -m "$head" "$target" 2>/dev/null || git read-tree -i --reset "$target"
    if [[ $head == "${old[HEAD]-}" && $branch == "${old[BRANCH]-}" ]]; then
        git update-ref --no-deref HEAD "$target"
        follow_refs ""
        if [[ -n ${new[BRANCH]-} && $(git rev-parse -q --verify "${new[BRANCH]}") == "$target" ]]; then
            git symbolic-ref HEAD "${new[BRANCH]}"
        fi
    else
        git update-ref -m refresh HEAD "$target"
        follow_refs "$branch"
    fi
}

if ! command -v git >/dev/null; then
    echo "git is not installed, so the branches and tags were not updated"
    exit
fi
root=$PWD
for prefix; do
    cd "$root/$prefix"
    old=()
    new=()
    while read -r value name; do old[$name]=$value; done <.git/mcp-v8/refs
    while read -r value name; do new[$name]=$value; done <.git/mcp-v8/refs.new
    if [[ -s .git/mcp-v8/shallow ]]; then
        touch .git/shallow
        sort -u -o .git/shallow .git/shallow .git/mcp-v8/shallow
    elif [[ -f .git/shallow ]] && git --shallow-file /dev/null rev-list --all --quiet 2>/dev/null; then
        rm .git/shallow
    fi
    follow_project
    mv .git/mcp-v8/refs.new .git/mcp-v8/refs
done
