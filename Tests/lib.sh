# shellcheck shell=bash
# What the steps of Tests/run share. Sourced, never run. The step goes on in the project's root, with the program under test in `gyre`
# and an empty folder in `home`. When it ends, the processes in `started` and its cluster are stopped, and the folder is removed.

set -euo pipefail
step=$(realpath "$0")
gyre=${GYRE_BINARY:+$(realpath --canonicalize-missing --no-symlinks "$GYRE_BINARY")}
cd -P "$(dirname "${BASH_SOURCE[0]}")/.."
# The release binary, since its speed is part of what is promised.
gyre=${gyre:-$PWD/.build/release/gyre}
# shellcheck disable=SC2034 # The steps read it.
simulate=$PWD/.build/release/gyre-simulate
home=$(mktemp --directory "${TMPDIR:-/tmp}/gyre-${step##*/}.XXXXXX")
# The backtracer of a process that a test kills may hang, and would block the whole run.
export GYRE_BINARY=$gyre GYRE_CLUSTER_HOME=$home SWIFT_BACKTRACE=enable=no
# Neither a file for clients nor a node that this machine happens to have takes part.
export GYRE_CLIENT_CONFIG=/dev/null GYRE_CONFIG=/dev/null
# shellcheck source=cluster/lib.sh
source cluster/lib.sh

started=() node_logs=() node_wrapper=() passed=0 failed=0
failed_claims=()

# Prints the end of the log of each node that the step has started.
print_node_logs() {
    local log
    for log in "${node_logs[@]}" "$home"/logs/*.log; do
        if [[ -s $log ]]; then say "--- the end of ${log##*/}" && tail --lines=15 "$log"; fi
    done
}

clean_up() {
    local code=$?
    trap '' INT TERM
    if ((failed > 0 || (code != 0 && code != 77))); then print_node_logs; fi
    # The summary of Tests/run shows only the end of the output.
    if ((${#failed_claims[@]})); then printf 'failed check: %s\n' "${failed_claims[@]}"; fi
    if ((${#started[@]})); then
        kill "${started[@]}" 2>/dev/null || true
        wait "${started[@]}" 2>/dev/null || true
    fi
    if [[ -d $home/data ]]; then "$project_root/cluster/down" >/dev/null 2>&1 || true; fi
    rm -rf --one-file-system "$home"
    # Whatever came after the check that failed.
    ((failed == 0)) || exit 1
}
trap clean_up EXIT

# Installs the packages in the header of the file $1.
install_packages_of() {
    local packages
    mapfile -t packages < <(sed -n 's/^# packages: //p' "$1" | tr ' ' '\n')
    install_servers "${packages[@]}"
}

# Tests/run has installed them with those of the other steps; a step that is started by hand does it here.
install_packages_of "$step"

# Ends a step that this machine cannot try, for the reason $1.
skip() {
    say "skipped: $1"
    exit 77
}

# Counts the claim $1, whose command has ended with the code $2 and has said what is in the file $3.
count() {
    if (($2 == 0)); then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        say "FAILED: $1 (exit code $2)"
        failed_claims+=("$1")
        tail --lines=40 "$3"
    fi
}

# Counts the claim $1, which the command behind it proves. What that says is in `$home/out.txt` afterwards.
check() {
    local code=0
    "${@:2}" >"$home/out.txt" 2>&1 || code=$?
    count "$1" "$code" "$home/out.txt"
}

# Runs a command and prints its output, which is also saved in `$home/out.txt`. If the command fails, the step continues and fails at its end.
attempt() {
    local code=0
    "$@" 2>&1 | tee "$home/out.txt" || code=$?
    count "${*:1:20}" "$code" /dev/null
}

# Checks that the simulator's JSON output in the file $1 has each of the other arguments. A case that no run reached has not been tested.
expect_cases() {
    local name code
    for name in "${@:2}"; do
        code=0
        grep --quiet "\"$name\"" "$1" || code=$?
        count "a run reaches the case $name" "$code" /dev/null
    done
}

# Counts the claim that a line of `$home/seen.txt` matches $1.
expect() { check "a line matches $1" grep --extended-regexp -e "$1" "$home/seen.txt"; }
is() { [[ $1 == "$2" ]] || { say "'$1' is not '$2'" && return 1; }; }
not() { ! "$@"; }

# Prints the shell blocks of the Markdown text on standard input.
shell_blocks() { awk '/^```sh$/ { inside = 1; next } /^```$/ { inside = 0 } inside'; }

# Prints the README's section "Basic use" as a script that stops its nodes when it ends.
basic_use() {
    # shellcheck disable=SC2016 # The script expands this itself.
    echo 'trap "kill \$(jobs -rp); wait" EXIT'
    sed -n '/^## Basic use/,/^## How it works/p' README.md | shell_blocks
}

# Checks the output of that script in `$home/seen.txt`.
expect_basic_use() {
    expect '^healthy: 3 nodes'
    expect '^apples$'
    expect '^hello$'
    expect '^s7/10:30.20.5$'
    expect '^compared +3072 of 3072 '
    expect '^total: [1-9][0-9,]* '
}

# The last line of a step that counts.
conclude() {
    say "$passed passed, $failed failed"
    ((failed == 0))
}

# Takes the 50 ports from `first_port` on, which no other step has meanwhile, of whichever run. The kernel hands out none of them.
take_ports() {
    local lock
    for ((first_port = 20000; first_port < 30000; first_port += 50)); do
        # What the step starts inherits the lock, so it lasts as long as any node does.
        exec {lock}>"/tmp/gyre-ports-$UID-$first_port"
        # Another user's run has other locks, but a node that answers.
        if flock --nonblock "$lock" && ! (: <>"/dev/tcp/127.0.0.1/$first_port") 2>/dev/null; then
            export GYRE_CLUSTER_PORT=$first_port
            return
        fi
        exec {lock}>&-
    done
    fail "no ports are free"
}

# Starts $1 nodes with cluster/up. Their ports for Redis clients are in `resp_ports`.
start_cluster() {
    local node
    take_ports
    cluster/up "$1" >"$home/up.txt" 2>&1 || { cat "$home/up.txt" && exit 1; }
    resp_ports=()
    for ((node = 1; node <= $1; node++)); do resp_ports+=($(($(node_port "$node") + 2))); done
}

# Waits until a line of the file $2 matches $1. A process in the background may not have made the file yet.
await_line() {
    for _ in {1..600}; do
        grep --quiet --no-messages -e "$1" "$2" && return
        sleep 0.1
    done
    fail "no line matches '$1' after a minute: $(<"$2")"
}

# Starts `gyre serve` with the arguments after $1, and waits until the node is ready. The command in the array `node_wrapper`, if any,
# runs it. Its output is appended to `$home/$1.log`, which is printed if the step fails. Sets `node_pid`, `address` and `redis_address`.
start_node() {
    local log=$home/$1.log first_line ready
    [[ " ${node_logs[*]} " == *" $log "* ]] || node_logs+=("$log")
    touch "$log"
    first_line=$(($(wc --lines <"$log") + 1))
    "${node_wrapper[@]}" "$gyre" serve "${@:2}" </dev/null >>"$log" 2>&1 &
    node_pid=$!
    started+=("$node_pid")
    for _ in {1..1200}; do
        ready=$(sed -n "$first_line,\${/^ready /p}" "$log")
        [[ -z $ready ]] || break
        kill -0 "$node_pid" 2>/dev/null || fail "node $1 has exited before it was ready"
        sleep 0.05
    done
    [[ -n $ready ]] || fail "node $1 is not ready after a minute"
    # shellcheck disable=SC2034 # The step reads it.
    address=$(sed -n 's/.* listen=\([^ ]*\).*/\1/p' <<<"$ready")
    # shellcheck disable=SC2034 # The step reads it.
    redis_address=$(sed -n 's/.* resp=\([^ ]*\).*/\1/p' <<<"$ready")
}

# Starts a node that is a cluster of its own, at `address`.
start_one_node() { start_node n1 --name n1 --data "$home/n1" --listen 127.0.0.1:0 --replicas 1; }

# Starts a redis-server beside the cluster, at `redis_port`.
start_redis() {
    redis_port=$((first_port + 45))
    redis-server --port "$redis_port" --bind 127.0.0.1 --save '' --dir "$home" >"$home/redis.txt" 2>&1 &
    started+=($!)
    await_line 'Ready to accept' "$home/redis.txt"
}

# Puts the Python environment of Tests/requirements.txt first in PATH, and makes it if that file has changed.
use_python() {
    local place=$project_root/.build/python
    mkdir -p "$place"
    (
        flock 9
        cmp --silent Tests/requirements.txt "$place/requirements.txt" && exit
        say "installing Tests/requirements.txt in $place"
        python3 -m venv --clear "$place"
        "$place/bin/pip" install --quiet --no-compile --disable-pip-version-check --requirement Tests/requirements.txt
        # The previous major version of redis-py is tested too.
        "$place/bin/pip" install --quiet --no-compile --disable-pip-version-check --no-deps --target "$place/redis-7" redis==7.4.1
        # The protobuf package that valkey-glide needs would overwrite the one of Riak's client.
        "$place/bin/pip" install --quiet --no-compile --disable-pip-version-check --target "$place/glide" valkey-glide-sync==2.6.0
        cp Tests/requirements.txt "$place"
    ) 9>"$place.lock"
    export PATH=$place/bin:$PATH
    # Without cached bytecode, every test process compiles pytest and the client libraries again.
    export PYTHONPYCACHEPREFIX=$project_root/.build/pycache
    # A step that has become root must not leave its files in another user's directory.
    if [[ -O $place ]]; then unset PYTHONDONTWRITEBYTECODE; fi
}

# Runs the integration tests that the arguments choose. Tests marked `long` are left out, unless the arguments have their own `-m`.
run_pytest() {
    use_python
    pytest --config-file Tests/pytest.ini --quiet --color=no --continue-on-collection-errors --durations=10 -m 'not long' "$@"
}

# Ends the step as skipped if the output of pytest in the file $1 lists a skipped test.
skip_if_pytest_skipped() {
    local reasons
    if reasons=$(grep '^SKIPPED ' "$1"); then skip "some tests could not run:"$'\n'"$reasons"; fi
}

# The directory with the Swift tests and the Swift programs that integration tests run.
export DEBUG_PRODUCTS=.build/debug

# `swift build` through Tests/Tools/compilers, which take from the release build what need not be compiled again.
debug_build() {
    local place=$project_root/.build/toolchain resources library
    mkdir -p "$place/bin" "$place/empty"
    # Swift looks for its libraries beside the compiler, behind any link.
    resources=$(swiftc -print-target-info | sed -n 's/.*"runtimeResourcePath": "\(.*\)".*/\1/p')
    ln --symbolic --force --no-target-directory "${resources%/*}" "$place/lib"
    install --compare "$project_root/Tests/Tools/compilers/swiftc" "$place/bin"
    # Objects of the release build ask for these archives. The shared Foundation has their contents.
    for library in _FoundationCShims _FoundationCollections; do ar rc "$place/empty/lib$library.a"; done
    SWIFT_EXEC=$place/bin/swiftc CC=$project_root/Tests/Tools/compilers/clang swift_build -Xlinker "-L$place/empty" "$@"
}

# Runs the gyre-torture of step `build`. The subshell reserves ports for its nodes until it ends.
torture() (
    take_ports
    .build/debug/gyre-torture "$@"
)

# The name of a Swift test that bounds a latency begins with `timed`, because Swift Testing cannot select tests by tag.
# shellcheck disable=SC2034 # The steps read it.
timed_tests='[./]timed[A-Z]'
# The test targets that run simulated clusters. They may import only modules that gyre-simulate contains, and not with @testable.
# shellcheck disable=SC2034 # The steps read it.
simulation_tests='GyreRedisTests|ScenarioTests|SimulationTests'

# Runs the Swift tests that these options choose. Not through `swift test`, which lets only one run at a time.
swift_tests() {
    # This lifts the limit of Tests/Support/SerialTests. Tests with sockets need --no-parallel instead.
    SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=100000 \
        run_swift_testing "$DEBUG_PRODUCTS/gyrePackageTests.xctest" --testing-library swift-testing "$@"
}

# Runs a program that uses Swift Testing, and fails unless it has run at least one test.
run_swift_testing() {
    NO_COLOR=1 "$@" 2>&1 | tee "$home/tests.txt" || {
        if grep --quiet 'Test run with 0 tests' "$home/tests.txt"; then
            fail "no test ran; a filter must match the name of a module, suite or function in the source"
        fi
        # Again at the end, which is all that the summary of Tests/run shows.
        grep --after-context=2 '^✘.* recorded an issue' "$home/tests.txt" | tail --lines=45
        return 1
    }
    grep --extended-regexp --quiet 'Test run with [1-9][0-9]* tests?.* passed' "$home/tests.txt" || fail "no test was reported as passed"
}
