# Jobs that Sidekiq hands to a process of its own, some of them later.
require 'sidekiq'

redis = { url: "redis://127.0.0.1:#{ENV['REDIS_PORT'] ||= ARGV[0]}" }
Sidekiq.configure_server { |config| config.redis = redis }
Sidekiq.configure_client { |config| config.redis = redis }

class Multiply
  include Sidekiq::Worker

  def perform(a, b)
    Sidekiq.redis { |connection| connection.rpush('sidekiq:done', a * b) }
  end
end

unless Sidekiq.server?
  10.times { |number| Multiply.perform_async(number, 2) }
  Multiply.perform_in(1, 7, 7)
  server = spawn('sidekiq', '--require', File.expand_path(__FILE__), '--concurrency', '2', '--timeout', '2')
  begin
    done = []
    200.times do
      done = Sidekiq.redis { |connection| connection.lrange('sidekiq:done', 0, -1) }.map(&:to_i)
      break if done.size == 11
      sleep 0.1
    end
    raise "done: #{done}" unless done.sort == (0..9).map { |number| number * 2 }.push(49).sort
  ensure
    Process.kill('TERM', server)
    Process.wait(server)
  end
end
