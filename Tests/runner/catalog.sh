# shellcheck shell=bash
# Finds the steps of Tests/run, reads their headers, and selects the steps of one run.

readonly group_names='builds lint unit simulate integration timed'
declare -A file_of=()
# The directory of tests that a pytest step runs.
declare -A directory_of=()
declare -A group=()
declare -A lane=()
declare -A packages_of=()
# Steps with a lower number start first.
declare -A priority=()
readonly default_priority=50
# The names of the steps that each step depends on.
declare -A after=()
ci_steps=()
long_steps=()
# The selected steps.
steps=()

is_group() { [[ $1 != *' '* && " $group_names " == *" $1 "* ]]; }

# Adds the header lines of the file $2 to step $1.
read_header() {
    local line
    while IFS= read -r line && [[ -z $line || $line == '#'* ]]; do
        case $line in
            '# group: '*) group[$1]=${line#*: } ;;
            '# lane: '*) lane[$1]=${line#*: } ;;
            '# priority: '*) priority[$1]=${line#*: } ;;
            '# after: '*) after[$1]+=" ${line#*: }" ;;
            '# packages: '*) packages_of[$1]+=" ${line#*: }" ;;
            *)
                # A mistyped line would be taken for a comment.
                [[ ! $line =~ ^#\ *[A-Za-z]+: ]] ||
                    fail "$2 has the line '$line'; it can have '# group: ', '# lane: ', '# priority: ', '# after: ' and '# packages: '"
                ;;
        esac
    done <"$2"
}

# Prints the steps among the other arguments that the word $1 stands for. For example, `test` includes test-sockets and test-units.
steps_called() {
    local name
    for name in "${@:2}"; do
        if [[ $name == "$1" || $name == "$1"-* ]]; then echo "$name"; fi
    done
}

# Prints the given steps in the order in which they should start.
by_priority() {
    local name
    for name in "$@"; do echo "${priority[$name]-$default_priority} $name"; done |
        LC_ALL=C sort --key=1,1n --key=2 | cut --delimiter=' ' --fields=2
}

find_steps() {
    local file directory name
    shopt -s nullglob
    for file in Tests/{steps,long}/*[!~]; do
        [[ -x $file ]] || fail "$file is not a step, because it is not executable"
        name=${file##*/}
        if [[ $file == Tests/long/* ]]; then name=long-$name; fi
        file_of[$name]=$file
        read_header "$name" "$file"
    done
    for file in Tests/integration/test_*.py; do fail "no step would run $file; move it into a subdirectory"; done
    for directory in Tests/integration/*/; do
        [[ -n $(find "$directory" -name 'test_*.py' -print -quit) ]] || continue
        directory=${directory%/}
        name=pytest-${directory##*/}
        file_of[$name]=Tests/runner/pytest-directory
        # shellcheck disable=SC2034 # scheduler.sh reads it.
        directory_of[$name]=$directory
        read_header "$name" "${file_of[$name]}"
        if [[ -f $directory/setup.sh ]]; then read_header "$name" "$directory/setup.sh"; fi
    done
}

# Checks the header of the CI step $1, and replaces the words in `after` with the full names of steps.
resolve_header() {
    local name=$1
    local words=${after[$name]-}
    local word found
    is_group "${group[$name]-}" || fail "$name needs a line '# group: ' with one of: $group_names"
    [[ ${lane[$name]-} =~ ^(nodes|compute|alone)$ ]] || fail "$name needs a line '# lane: ' with one of: nodes compute alone"
    [[ ${group[$name]} != timed || ${lane[$name]} == alone ]] || fail "$name is timed, so it needs the line '# lane: alone'"
    [[ ${priority[$name]-0} =~ ^[0-9]+$ ]] || fail "the priority of $name must be a number"
    after[$name]=
    for word in $words; do
        found=$(steps_called "$word" "${ci_steps[@]}")
        [[ -n $found ]] || fail "$name comes after '$word', which is not a step"
        after[$name]+=" $found"
    done
}

load_steps() {
    local name builds
    find_steps
    for name in $(by_priority "${!file_of[@]}"); do
        if [[ ${file_of[$name]} == Tests/long/* ]]; then long_steps+=("$name"); else ci_steps+=("$name"); fi
    done
    for name in "${ci_steps[@]}"; do resolve_header "$name"; done
    builds=$(steps_in_group builds)
    for name in "${long_steps[@]}"; do
        group[$name]=long
        lane[$name]=alone
        after[$name]=$builds
    done
}

steps_in_group() {
    local name
    for name in "${ci_steps[@]}" "${long_steps[@]}"; do
        if [[ ${group[$name]-} == "$1" ]]; then echo "$name"; fi
    done
}

is_selected() { [[ " ${steps[*]} " == *" $1 "* ]]; }

select_steps() {
    local name
    for name in "$@"; do is_selected "$name" || steps+=("$name"); done
}

# Selects the group, the CI steps or the long steps that the word $1 stands for, in that order of preference.
select_word() {
    local found name
    found=$(steps_in_group "$1")
    found=${found:-$(steps_called "$1" "${ci_steps[@]}")}
    found=${found:-$(steps_called "long-${1#long-}" "${long_steps[@]}")}
    [[ -n $found ]] || fail "there is no group or step '$1'; see Tests/run --list"
    for name in $found; do select_steps "$name"; done
}

# Adds the steps that the selected steps depend on, so that no test runs an outdated build.
select_dependencies() {
    local index name
    for ((index = 0; index < ${#steps[@]}; index++)); do
        for name in ${after[${steps[index]}]}; do select_steps "$name"; done
    done
    mapfile -t steps < <(by_priority "${steps[@]}")
}
