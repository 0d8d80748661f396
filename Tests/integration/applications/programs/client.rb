# redis-rb, and Rails' cache where it is installed.
require 'redis'
redis = Redis.new(host: '127.0.0.1', port: ARGV[0].to_i)
redis.set('ruby', 'v', ex: 100)
answers = redis.multi do |transaction|
  transaction.get('ruby')
  transaction.incrby('ruby:count', 3)
end
raise answers.inspect unless answers == ['v', 3]
raise 'script' unless redis.eval('return ARGV[1]', [], ['x']) == 'x'
raise 'watch' unless redis.watch('ruby') { redis.multi { |transaction| transaction.del('ruby', 'ruby:count') } } == [2]
