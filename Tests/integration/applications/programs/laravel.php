<?php
// Laravel's cache with tags and locks, its throttle, and its queue.
foreach (['Container', 'Redis', 'Cache', 'Queue'] as $part) require_once "Illuminate/$part/autoload.php";

$container = new Illuminate\Container\Container();
$redis = new Illuminate\Redis\RedisManager($container, 'phpredis', ['default' => ['host' => '127.0.0.1', 'port' => (int) $argv[1]]]);

$cache = new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore($redis, 'laravel'));
$cache->tags(['fruit', 'red'])->put('basket', ['apples' => 4], 100);
if ($cache->tags(['fruit', 'red'])->get('basket') !== ['apples' => 4]) exit(1);
$cache->tags(['red'])->flush();
if ($cache->tags(['fruit', 'red'])->has('basket')) exit(2);
if (!$cache->lock('door', 100)->get() || $cache->lock('door', 100)->get()) exit(3);

$try = fn () => $redis->throttle('calls')->allow(2)->every(100)->block(0)->then(fn () => true, fn () => false);
if ([$try(), $try(), $try()] !== [true, true, false]) exit(4);

$queue = new Illuminate\Queue\RedisQueue($redis, 'laravel', null, 60, 1);
$queue->setContainer($container);
foreach (range(1, 30) as $number) $queue->push('Mail', ['number' => $number]);
// The first one goes back into the queue, behind the others.
$queue->pop()->release();
$done = [];
while ($job = $queue->pop()) {
    $done[] = $job->payload()['data']['number'];
    $job->delete();
}
if ($done !== [...range(2, 30), 1] || $queue->size() !== 0) exit(5);
