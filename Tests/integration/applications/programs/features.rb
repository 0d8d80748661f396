# Rollout's feature flags, in a namespace of redis-namespace.
require 'redis-namespace'
require 'rollout'

redis = Redis::Namespace.new(:shop, redis: Redis.new(port: ARGV[0].to_i))
rollout = Rollout.new(redis)
ada, bob = [1, 2].map { |id| Struct.new(:id).new(id) }
rollout.activate_user(:chat, ada)
raise 'flags' unless rollout.active?(:chat, ada) && !rollout.active?(:chat, bob)
raise 'namespace' unless redis.keys('*').include?('feature:chat')
