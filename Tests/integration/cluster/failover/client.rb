# Writes and reads through the Sentinels at the given ports, with one retry. Prints a line for each round.
require "redis"

$stdout.sync = true
redis = Redis.new(url: "redis://mymaster/2", sentinels: ARGV.map { |port| { host: "127.0.0.1", port: port.to_i } },
                  reconnect_attempts: 1, reconnect_delay: 0.2)
(1..).each do |round|
  redis.set("ruby:#{round}", round)
  raise "round #{round} was lost" unless redis.get("ruby:#{round}") == round.to_s

  puts round
  sleep 0.02
end
