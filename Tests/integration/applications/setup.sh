# shellcheck shell=bash
# packages: libchi-driver-redis-perl libredis-fast-perl libredis-perl lua-redis lua5.1 node-redis nodejs php-cli
# packages: php-illuminate-cache php-illuminate-queue php-illuminate-redis php-nrk-predis php-redis php-symfony-cache
# packages: prometheus-redis-exporter ruby-activesupport ruby-rack-attack ruby-redis ruby-redis-namespace
# packages: ruby-redis-store ruby-rollout ruby-sidekiq webdis
