# shellcheck shell=bash
# What the steps that break nodes share: `torture WORDS…` runs the tool of that name (built by `Tests/run build`) on nodes of the release
# binary, since their speed is part of what is promised. Sourced, never run.

set -euo pipefail
cd "${GYRE_ROOT:-$(dirname "${BASH_SOURCE[0]}")/..}"
export SWIFT_BACKTRACE=enable=no
export GYRE_BINARY=${GYRE_BINARY:-$PWD/.build/release/gyre}

torture() { .build/debug/gyre-torture "$@"; }
