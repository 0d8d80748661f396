# shellcheck shell=bash
# These tests run Swift programs of the debug build.
#
# after: build
# packages: curl jq
