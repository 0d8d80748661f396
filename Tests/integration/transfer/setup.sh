# shellcheck shell=bash
# packages: redis-server redis-tools
