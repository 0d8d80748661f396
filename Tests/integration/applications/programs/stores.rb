# redis-store, Rack::Attack and Rails' cache.
require 'active_support'
require 'active_support/cache'
require 'active_support/cache/redis_cache_store'
require 'rack/attack'
require 'redis-store'
port = ARGV[0].to_i
cache = ActiveSupport::Cache::RedisCacheStore.new(url: "redis://127.0.0.1:#{port}/4", expires_in: 100,
                                                  error_handler: ->(exception:, **) { raise exception })
cache.write('a', { 'n' => 1 })
raise 'read' unless cache.read('a') == { 'n' => 1 } && cache.fetch('b') { 7 } == 7
raise 'increment' unless cache.increment('count', 2) == 2 && cache.decrement('count') == 1
raise 'many' unless cache.read_multi('a', 'b').size == 2
raise 'matched' unless cache.delete('a') && cache.read('a').nil?
cache.clear
store = Redis::Store.new(host: '127.0.0.1', port: port)
store.setex('store', 100, { 'x' => 1 })
raise 'store' unless store.get('store') == { 'x' => 1 }
Rack::Attack.cache.store = cache
Rack::Attack.throttle('all', limit: 2, period: 60, &:ip)
app = Rack::Attack.new(->(_env) { [200, {}, ['ok']] })
codes = Array.new(4) { app.call('REMOTE_ADDR' => '1.2.3.4', 'REQUEST_METHOD' => 'GET', 'PATH_INFO' => '/', 'rack.input' => nil)[0] }
raise codes.inspect unless codes == [200, 200, 429, 429]
