# shellcheck shell=bash
# packages: haproxy php-cli php-nrk-predis php-redis redis-server redis-tools ruby-redis
