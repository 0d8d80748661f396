# shellcheck shell=bash
# Installs Garage, an S3 server, unless GARAGE_SERVER or PATH provides it. The tests of S3 are skipped without it.
#
# packages: xxhash
if [[ -z ${GARAGE_SERVER-} ]] && ! command -v garage >/dev/null && ! .build/garage/bin/garage --version >/dev/null 2>&1; then
    rm -rf .build/garage
    if ! timeout 300 micromamba create --quiet --yes --prefix "$PWD/.build/garage" --override-channels --channel conda-forge garage=2.2; then
        rm -rf .build/garage
        say 'could not install Garage from conda-forge; install micromamba or Garage 2, or set GARAGE_SERVER'
    fi
fi
