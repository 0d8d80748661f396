<?php
// phpredis, and PHP's own sessions over it with locks.
$port = (int) $argv[1];
$redis = new Redis();
$redis->connect('127.0.0.1', $port);
function claim(bool $holds, string $what): void
{
    if (!$holds) {
        fwrite(STDERR, "does not hold: $what\n");
        exit(1);
    }
}
claim($redis->set('php', 'v', ['nx', 'ex' => 100]) && $redis->get('php') === 'v', 'set and get');
claim($redis->incrBy('php:count', 5) === 5 && $redis->decr('php:count') === 4, 'counting');
claim($redis->multi()->set('php', '1')->incr('php')->exec() === [true, 2], 'a transaction');
claim($redis->eval('return {KEYS[1], ARGV[1]}', ['a', 'b'], 1) === ['a', 'b'], 'a script');
claim($redis->del('php', 'php:count') === 2, 'delete');
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', "tcp://127.0.0.1:$port");
ini_set('redis.session.locking_enabled', '1');
ini_set('session.use_cookies', '0');
session_id('gyre-session');
session_start();
$_SESSION['user'] = 42;
session_write_close();
$_SESSION = [];
session_start();
claim($_SESSION['user'] === 42, 'a session');
session_destroy();
