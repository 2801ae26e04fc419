// The bash code that reports a script's working directory and exported variables, however the script ends.
//
// An EXIT trap sends the final report. A script can replace that trap, and `exec PROGRAM` skips it. Shell functions
// named `trap` and `exec` would change what those builtins do, so a DEBUG trap watches for them instead.

/** The variable of a report that says what it precedes: `trap`, `exec`, or the shell's exit if it is empty. */
const REASON = "__mcpv8_reason";
exports.REASON = REASON;

/** The variable of a final report that names another live process. It occurs once for each. */
const PROCESS = "__mcpv8_process";
exports.PROCESS = PROCESS;

/** Expands to the names of all variables. Unlike `$(compgen -e)`, it needs no process. */
const ALL_NAMES = [..."ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_"].map((first) => `"\${!${first}@}"`).join(" ");
exports.ALL_NAMES = ALL_NAMES;

/** Above the descriptors that scripts choose for locks or close in a loop, and below the usual limit of 1,024. */
const REPORT_FD = 987;

/** Keeps `$?` for the script's own EXIT trap. `&& :` exempts that status from `set -e` and the ERR trap. */
const ON_EXIT = "{ __mcpv8_exit && builtin :; } 2>/dev/null; ";

// The sandbox's init has PID 1. A process without memory has exited, and one with a pending signal has just been killed.
const REPORTING = `
if command exec ${REPORT_FD}>&199; then exec 199>&-; else __mcpv8_fd=199; fi 2>/dev/null
__mcpv8_report() {
  [[ \${1-} ]] || __mcpv8_exiting=1
  __mcpv8_fd=\${__mcpv8_fd-${REPORT_FD}}
  [[ $BASHPID == "$$" && -p /dev/fd/$__mcpv8_fd ]] || return 0
  unset -f builtin
  builtin local - __mcpv8_name __mcpv8_text
  builtin set +aefuT
  [[ $PWD == /* && $PWD -ef . ]] || builtin cd -P . || builtin :
  builtin enable printf
  {
    builtin printf '\\0%s\\0${REASON}=%s\\0' "$PWD" "$1"
    for __mcpv8_name in ${ALL_NAMES}; do
      if [[ \${!__mcpv8_name@a} == *x* ]]; then builtin printf '%s=%s\\0' "$__mcpv8_name" "\${!__mcpv8_name}"; fi
    done
    [[ $1 ]] || for __mcpv8_name in /proc/[1-9]*; do
      [[ $__mcpv8_name != /proc/1 && $__mcpv8_name != "/proc/$$" ]] || builtin continue
      __mcpv8_text=
      IFS= builtin read -r -N 4096 __mcpv8_text <"$__mcpv8_name/status" || builtin :
      [[ $__mcpv8_text == *VmSize:*ShdPnd:?0000000000000000* ]] || builtin continue
      __mcpv8_text=\${__mcpv8_text:6:32}
      builtin printf '${PROCESS}=%s\\0' "\${__mcpv8_text%%$'\\n'*}"
    done
    builtin printf '=\\0'
  } >&"$__mcpv8_fd"
}
`;

/** The DEBUG trap costs tens of microseconds per command, so it removes itself after this many. */
const WATCHED_COMMANDS_MAX = 20_000;
/** One line, because further lines would shift `LINENO`. The last argument restores `$_`. */
const WATCH_CASES = `${WATCHED_COMMANDS_MAX}:*) __mcpv8_stop "$_";; *trap*|*exec\\ *) __mcpv8_watch "$_";;`;

// Bash runs no DEBUG trap before a subshell, so `set -e; trap cleanup EXIT; (false)` exits before the EXIT trap is repaired.
// The report before `trap` covers that case. `set -T` extends the DEBUG trap to functions and sourced files.
const WATCHING = `
__mcpv8_count=0
__mcpv8_exit() {
  __mcpv8_code=$?
  __mcpv8_report
  return "$__mcpv8_code"
}
__mcpv8_repair() {
  if [[ \${3-} != *'{ __mcpv8_'* ]]; then builtin trap -- '${ON_EXIT}'"\${3-}" EXIT; fi
}
__mcpv8_watch() {
  [[ $BASHPID == "$$" && ! \${__mcpv8_exiting-} ]] || return 0
  if [[ \${__mcpv8_pending-} ]]; then
    __mcpv8_pending=
    builtin eval "__mcpv8_repair $(builtin trap -p EXIT)"
  fi
  __mcpv8_command=\${BASH_COMMAND#\\\\}
  __mcpv8_command=\${__mcpv8_command#builtin }
  case \${__mcpv8_command#command } in
    trap\\ *RETURN* | trap\\ *DEBUG*) builtin set +T ;;&
    trap\\ *[Ee][Xx][Ii][Tt]* | trap*\\ 0* | trap\\ *\\$*) __mcpv8_report trap; __mcpv8_pending=trap ;;
    exec\\ [0-9]*[\\<\\>]* | exec\\ [\\<\\>\\&{]*) ;;
    exec\\ * | [A-Za-z_]*=*\\ exec\\ *) __mcpv8_report exec ;;
  esac
}
__mcpv8_stop() {
  __mcpv8_watch
  builtin trap "" DEBUG
}
set -T
trap '{ case $((++__mcpv8_count)):\${__mcpv8_pending-}$BASH_COMMAND in ${WATCH_CASES} esac; } 2>/dev/null' DEBUG
`;

/** The DEBUG trap slows every command, so it is set only for scripts that may need it. */
const NEEDS_WATCHING = /(?<![\w-])(?:trap|exec|eval|source)\s|(?:^|[;&|{)]|\b(?:if|then|else|do)\b)[ \t]*\.[ \t]/m;
/** These options would print the DEBUG trap before every command. */
const PRINTS_TRAPS = /\bset(?: -\w+)* (?:-[a-zA-Z]*v|verbose)|BASH_XTRACEFD/;

/** The code to run before a script. @param {string} script @param {boolean} isStateKept */
exports.hooksFor = (script, isStateKept) =>
  REPORTING + (isStateKept && NEEDS_WATCHING.test(script) && !PRINTS_TRAPS.test(script) ? WATCHING : "");
