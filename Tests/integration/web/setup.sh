# shellcheck shell=bash
# packages: chromium
