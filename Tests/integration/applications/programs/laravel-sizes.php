<?php
// Laravel's queue with a thousand jobs that are due at once, some of 100 KB, and a worker at each node; then its calls that tidy up.
// usage: laravel-sizes.php PORT,PORT,…
foreach (['Container', 'Redis', 'Cache', 'Queue'] as $part) require_once "Illuminate/$part/autoload.php";

function redis($port) {
    $options = ['default' => ['host' => '127.0.0.1', 'port' => (int) $port]];
    return new Illuminate\Redis\RedisManager(new Illuminate\Container\Container(), 'phpredis', $options);
}
function queue($port) {
    $queue = new Illuminate\Queue\RedisQueue(redis($port), 'sizes', null, 600);
    $queue->setContainer(new Illuminate\Container\Container());
    return $queue;
}
function data($number) { return ['number' => $number, 'text' => str_repeat('x', $number % 100 ? 10 : 100000)]; }
function demand($condition, $what) { if (!$condition) throw new Exception("not so: $what"); }

$ports = explode(',', $argv[1]);
if (($argv[2] ?? '') === 'work') {
    $queue = queue($ports[0]);
    while ($job = $queue->pop()) {
        $data = $job->payload()['data'];
        demand($data === data($data['number']), 'the job is as it was sent');
        echo $data['number'], "\n";
        $job->delete();
    }
    exit;
}

$numbers = range(1, 1000);
$queue = queue($ports[0]);
foreach ($numbers as $number) $queue->later(0, 'Mail', data($number));
$workers = array_map(fn ($port) => popen(implode(' ', array_map('escapeshellarg', [PHP_BINARY, __FILE__, $port, 'work'])), 'r'), $ports);
$done = [];
foreach ($workers as $worker) {
    while (($line = fgets($worker)) !== false) $done[] = (int) $line;
    demand(pclose($worker) === 0, 'the worker ends well');
}
sort($done);
demand($done === $numbers && $queue->size() === 0, 'each job is done once; there were ' . count($done));

foreach ($numbers as $number) $queue->push('Mail', data($number));
demand(queue(end($ports))->clear('sizes') === 1000 && $queue->size() === 0, 'clear empties the queue');

$cache = fn ($port) => (new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore(redis($port), 'sizes')))->tags(['pages']);
$pages = $cache($ports[0]);
foreach ($numbers as $number) $pages->put("page$number", data($number), 1000);
$cache(end($ports))->flush();
demand(redis($ports[0])->keys('sizes:*:page[0-9]*') === [], 'flush deletes all keys of the tag');
