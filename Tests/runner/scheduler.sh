# shellcheck shell=bash
# Runs the steps that Tests/run has selected, and records their results.

# shellcheck source=Tests/runner/catalog.sh
source Tests/runner/catalog.sh

logs=$PWD/.build/test-logs
# Contains one empty file for each step that was selected and has not passed since. `Tests/run --failed` reads it.
# The file `no-skips` makes the repetition as strict as the run that failed.
pending=$logs/pending
cores=$(nproc)
allows_skips=true
# The name of the step for each process ID.
declare -A running=()
declare -A began=()
# The result of each step: passed, skipped, failed or blocked.
declare -A outcome=()
declare -A count=([passed]=0 [skipped]=0 [failed]=0)
declare -A names=()
# The rows of the summary.
times=()

begin_run() {
    mkdir -p "$pending"
    touch "${steps[@]/#/"$pending/"}"
    $allows_skips || touch "$pending/no-skips"
    run_logs=$(mktemp --directory "$logs/run.XXXXXX")
    trap clean_up EXIT
}

# Prints the process $1 and all its descendants.
family() {
    local child
    echo "$1"
    for child in $(pgrep --parent "$1"); do family "$child"; done
}

# Ends the steps of an interrupted run. ^C does not reach those that have their own session.
clean_up() {
    local pid pids
    trap '' INT TERM
    for pid in "${!running[@]}"; do
        say "==> ${running[$pid]} is interrupted"
        mapfile -t pids < <(family "$pid")
        kill "${pids[@]}" 2>/dev/null || true
    done
    wait
    rm -r "$run_logs"
}

# Starts step $1 in the background. Further arguments are a command that wraps it.
start() {
    local command=("${file_of[$1]}")
    if [[ -v directory_of[$1] ]]; then command+=("${directory_of[$1]}"); fi
    began[$1]=$SECONDS
    say "==> $1"
    # Another run in this clone may replace the link, but not this run's log.
    : >"$run_logs/$1.log"
    ln --force "$run_logs/$1.log" "$logs"
    # Bash makes background jobs ignore ^C, and the programs that a step interrupts would inherit that.
    env --default-signal=INT,QUIT "${@:2}" /usr/bin/python3 Tests/runner/cpu_seconds.py "$run_logs/$1.cpu" "${command[@]}" \
        </dev/null >>"$run_logs/$1.log" 2>&1 &
    running[$!]=$1
}

# Detects what an exit code of 0 would hide: failures that were only counted, and a step that checked nothing.
closing_line_is_honest() {
    local log=$run_logs/$1.log
    if grep --extended-regexp --quiet '\b[0-9]+ passed, 0*[1-9][0-9]* failed' "$log"; then
        say "$1 printed failures and yet exited with 0"
        return 1
    fi
    if grep --extended-regexp --quiet '\b0 passed, 0 failed' "$log"; then
        say "$1 passed without checking anything"
        return 1
    fi
}

# Records the result of the step that has the process ID $1.
finish() {
    local name=${running[$1]}
    local code=0
    local result=failed
    local cpu=-
    wait "$1" || code=$?
    unset "running[$1]"
    local took=$((SECONDS - began[$name]))
    # Other programs also exit with 77, so the step must have printed its reason.
    if ((code == 77)) && grep --quiet '^skipped: ' "$run_logs/$name.log"; then
        if $allows_skips; then
            result=skipped
        else
            say "$name was skipped, which --no-skips does not allow" | tee --append "$run_logs/$name.log"
        fi
    fi
    if ((code == 0)) && closing_line_is_honest "$name"; then result=passed; fi
    if [[ -s $run_logs/$name.cpu ]]; then cpu=$(<"$run_logs/$name.cpu"); fi
    outcome[$name]=$result
    count[$result]=$((count[$result] + 1))
    names[$result]+=" $name"
    times+=("$(printf '%7d %6s %6d  %-8s %s' "$took" "$cpu" "${began[$name]}" "$result" "$name")")
    if [[ $result == failed ]]; then
        say "==> $name FAILED with exit code $code after $took s"
        block_dependents "$name" "$name"
    else
        say "==> $name $result in $took s"
        rm -f "$pending/$name"
    fi
}

# Keeps the steps that depend on step $1, directly or indirectly, from starting. $2 is the step that failed.
block_dependents() {
    local name dependency
    for name in "${steps[@]}"; do
        for dependency in ${after[$name]}; do
            [[ $dependency == "$1" && ! -v outcome[$name] ]] || continue
            outcome[$name]=blocked
            say "==> $name is not run, because $2 failed"
            block_dependents "$name" "$2"
        done
    done
}

run_in_turn() {
    local name pid
    for name in "${steps[@]}"; do
        [[ ! -v outcome[$name] ]] || continue
        start "$name"
        pid=$!
        tail --follow --lines=+1 --sleep-interval=0.1 --pid="$pid" "$run_logs/$name.log" &
        wait $!
        finish "$pid"
    done
}

# Whether step $1 has yet to run, its dependencies have finished, and its lane has room.
may_start() {
    local name
    local room=$cores
    [[ ! -v began[$1] && ! -v outcome[$1] ]] || return 1
    for name in ${after[$1]}; do
        if is_selected "$name" && [[ ! -v outcome[$name] ]]; then return 1; fi
    done
    for name in "${running[@]}"; do
        [[ ${lane[$name]} != alone && ${lane[$1]} != alone ]] || return 1
        if [[ ${lane[$name]} == "${lane[$1]}" ]]; then room=$((room - 1)); fi
    done
    ((room > 0))
}

start_in_lane() {
    if [[ ${lane[$1]} == compute ]]; then
        # Linux may share the processor among sessions first (sched(7), "autogroup"), and each node of cluster/up is one.
        start "$1" setsid nice --adjustment=19 bash -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec "$@"' -
    else
        start "$1"
    fi
}

# Kills a step that hangs, so that its output is printed. Builds and long steps have no time limit.
end_if_overdue() {
    local name=${running[$1]}
    local limit=${GYRE_STEP_SECONDS:-2400}
    local pids
    [[ ${group[$name]} != builds && ${group[$name]} != long ]] || return 0
    ((SECONDS - began[$name] > limit)) || return 0
    mapfile -t pids < <(family "$1")
    { echo "still running after $limit s:" && ps --format pid,stat,wchan,args --pid "${pids[*]}"; } >>"$run_logs/$name.log" || true
    kill -KILL "${pids[@]}" 2>/dev/null || true
}

# Waits until a step ends, and prints its output. `wait -n` would overlook a process that ended before the call.
finish_one() {
    local pid
    while true; do
        for pid in "${!running[@]}"; do
            end_if_overdue "$pid"
            kill -0 "$pid" 2>/dev/null && continue
            say "--- ${running[$pid]}"
            cat "$run_logs/${running[$pid]}.log"
            finish "$pid"
            return
        done
        sleep 0.2
    done
}

run_in_lanes() {
    local name
    local concurrent=()
    local alone=()
    for name in "${steps[@]}"; do
        if [[ ${lane[$name]} == alone ]]; then alone+=("$name"); else concurrent+=("$name"); fi
    done
    while true; do
        for name in "${concurrent[@]}" "${alone[@]}"; do
            if may_start "$name"; then start_in_lane "$name"; fi
        done
        ((${#running[@]})) || break
        finish_one
    done
    for name in "${steps[@]}"; do
        [[ -v outcome[$name] ]] || say "$name is not run, because its dependencies form a cycle:${after[$name]//$'\n'/ }"
    done
}
