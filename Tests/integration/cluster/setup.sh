# shellcheck shell=bash
# packages: haproxy php-cli php-nrk-predis redis-server redis-tools ruby-redis
