-- lua-redis.
local redis = require 'redis'
local client = redis.connect('127.0.0.1', tonumber(arg[1]))
client:set('lua', 'v')
assert(client:get('lua') == 'v' and client:incr('lua:count') == 1)
local answers = client:transaction(function(transaction)
    transaction:incrby('lua:count', 2)
    transaction:get('lua:count')
end)
assert(answers[1] == 3 and answers[2] == '3' and client:del('lua', 'lua:count') == 2)
