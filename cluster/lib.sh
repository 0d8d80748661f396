# shellcheck shell=bash
# What the scripts of this folder and Tests/run share. Sourced, never run; needs bash and coreutils only.
#
# Overrides, all optional:
#   GYRE_BINARY        an existing gyre binary to use; nothing is installed or built
#   GYRE_CLUSTER_HOME  the directory for data/ and logs/ (default: this directory)
#   GYRE_CLUSTER_PORT  the port of the first node (default: 7400); each further node adds 10

project_root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
cluster_home=${GYRE_CLUSTER_HOME:-$project_root/cluster}
first_port=${GYRE_CLUSTER_PORT:-7400}

say() { printf '%s\n' "$*"; }

fail() {
    printf '%s: %s\n' "${0##*/}" "$*" >&2
    exit 1
}

# Puts `swift` in PATH: the one already there, else the usual place of a tarball.
find_swift() {
    command -v swift >/dev/null && return
    [[ -x /opt/swift/usr/bin/swift ]] || fail "swift was not found in PATH or /opt/swift/usr/bin; install Swift 6.3 from https://swift.org/install"
    export PATH="/opt/swift/usr/bin:$PATH"
}

as_root() {
    if ((EUID == 0)); then "$@"; else sudo "$@"; fi
}

libraries=(libleveldb-dev libsnappy-dev libxxhash-dev libyaml-dev libjemalloc-dev liblua5.1-0-dev lua-cjson-dev lua-bitop-dev zlib1g-dev libexpat1-dev)

# Installs the C libraries of Gyre that are missing.
install_libraries() { install_packages "${libraries[@]}"; }

# Prints those of these Debian packages that are not installed.
missing_packages() {
    local package
    for package in "$@"; do
        [[ $(dpkg-query --show --showformat='${Status}' "$package" 2>/dev/null) == *'ok installed'* ]] || echo "$package"
    done
}

# As install_packages, for packages of servers, which Debian would start at once.
install_servers() {
    local policy=/usr/sbin/policy-rc.d
    if [[ -e $policy || -z $(missing_packages "$@") ]]; then
        install_packages "$@"
        return
    fi
    printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
    as_root chmod +x "$policy"
    # Also after a failure or ^C, or no package of this machine could start its server again.
    (
        trap 'as_root rm "$policy"' EXIT
        install_packages "$@"
    )
}

# Installs those of these Debian packages that are missing; says so and asks nothing.
install_packages() {
    local missing
    mapfile -t missing < <(missing_packages "$@")
    ((${#missing[@]})) || return 0
    say "installing ${missing[*]} (Debian packages)"
    # A fresh machine has no package lists, an old one may have stale ones: either way one update cures it.
    apt_install "${missing[@]}" && return
    as_root apt-get update --quiet || fail "apt-get update failed; install ${missing[*]} manually"
    apt_install "${missing[@]}" || fail "apt-get install failed; install ${missing[*]} manually"
}

apt_install() {
    as_root env DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet --no-install-recommends "$@" </dev/null
}

# Runs `swift` without the variables that differ from call to call. It compiles all manifests anew for each environment.
swift_plainly() (
    unset "${!GYRE_@}" SWIFT_BACKTRACE DEBUG_PRODUCTS
    exec env --unset=_ --unset=OLDPWD --unset=SHLVL swift "$@"
)

# The compilers are an eighth faster with jemalloc on huge pages.
swift_with_jemalloc() { LD_PRELOAD=libjemalloc.so.2 MALLOC_CONF=thp:always,metadata_thp:always swift_plainly "$@"; }

# `swift build` without what only editors and debuggers use. Backtraces and profiles keep files and lines, and Swift finds tests by
# what is left of the index.
swift_build() {
    local cxx=$project_root/cluster/cxx flag flags=()
    for flag in -fmodules -fno-implicit-module-maps "-fmodules-cache-path=$project_root/.build/cxx-modules" \
        "-fmodule-map-file=$cxx/common.modulemap" "--include=$cxx/common.h"; do
        flags+=(-Xcxx "$flag")
    done
    swift_with_jemalloc build -debug-info-format none -Xswiftc -gline-tables-only \
        -Xswiftc -index-ignore-system-modules -Xswiftc -index-ignore-clang-modules "${flags[@]}" "$@"
}

node_port() { echo $((first_port + 10 * ($1 - 1))); }
node_address() { echo "127.0.0.1:$(node_port "$1")"; }
# The HTTP interface of node $1, with its status page.
node_page() { echo "127.0.0.1:$(($(node_port "$1") + 1))"; }
resp_address() { echo "127.0.0.1:$(($(node_port "$1") + 2))"; }
node_data() { echo "$cluster_home/data/n$1"; }
node_log() { echo "$cluster_home/logs/n$1.log"; }
node_pid_file() { echo "$cluster_home/data/n$1.pid"; }

# The numbers of all nodes that have data or a pid file here, ascending.
known_nodes() {
    local path
    for path in "$cluster_home"/data/n[0-9]*; do
        path=${path##*/n}
        path=${path%.pid}
        [[ $path =~ ^[0-9]+$ ]] && echo "$path"
    done | sort --numeric-sort --unique
}

# Prints the pid of node $1 if it runs. The pid file alone proves nothing, because pids are used again: the
# process must be one that serves this very data directory; the binary may have any name.
running_pid() {
    local pid arguments=() index
    [[ -f $(node_pid_file "$1") ]] || return 1
    pid=$(<"$(node_pid_file "$1")")
    [[ $pid =~ ^[0-9]+$ && -r /proc/$pid/cmdline ]] || return 1
    mapfile -d '' -t arguments 2>/dev/null <"/proc/$pid/cmdline" || return 1
    # The second word when it is a binary, the third when a script stands in for one.
    [[ ${arguments[1]-} == serve || ${arguments[2]-} == serve ]] || return 1
    for index in "${!arguments[@]}"; do
        if [[ ${arguments[index]} == --data && ${arguments[index + 1]-} == "$(node_data "$1")" ]]; then
            echo "$pid"
            return 0
        fi
    done
    return 1
}

# The regions of `cluster/up --regions`: each is a cluster with a home of its own, 100 ports above the one before.
regions=(eu us ap)
in_region() {
    GYRE_CLUSTER_HOME=$cluster_home/data/${regions[$1]} GYRE_CLUSTER_PORT=$((first_port + 100 * $1)) GYRE_CLUSTER_REGION=${regions[$1]} "${@:2}"
}

# Ends the process that delays their links, also while it is stopped.
end_delay() {
    local file=$cluster_home/data/delay.pid pid
    [[ -f $file ]] || return 0
    pid=$(<"$file")
    while grep --quiet --no-messages cluster/delay.py "/proc/$pid/cmdline" && kill -KILL "$pid" 2>/dev/null; do sleep 0.05; done
    rm "$file"
}
