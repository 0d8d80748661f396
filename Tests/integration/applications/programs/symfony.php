<?php
// Symfony's cache, with tags, which are sets.
require 'Symfony/Component/Cache/autoload.php';

use Symfony\Component\Cache\Adapter\RedisAdapter;
use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;

$redis = RedisAdapter::createConnection("redis://127.0.0.1:{$argv[1]}");
foreach ([new RedisAdapter($redis, 'plain'), new RedisTagAwareAdapter($redis, 'tagged')] as $cache) {
    $make = function ($item) use ($cache) {
        $item->expiresAfter(100);
        if ($cache instanceof RedisTagAwareAdapter) $item->tag(['fruit', 'red']);
        return ['apples' => 4];
    };
    if ($cache->get('basket', $make) !== ['apples' => 4]) exit(1);
    if ($cache->get('basket', fn () => 'made again') !== ['apples' => 4]) exit(2);
    if ($cache instanceof RedisTagAwareAdapter) {
        if (!$cache->invalidateTags(['red'])) exit(3);
        if ($cache->hasItem('basket')) exit(4);
    }
    if (!$cache->clear()) exit(5);
}
