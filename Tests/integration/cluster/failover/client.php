<?php
// Writes and reads through the Sentinels at the given ports, with one retry. Prints a line for each round.
error_reporting(E_ALL & ~E_DEPRECATED);
require_once 'Predis/autoload.php';

$sentinels = array_map(fn ($port) => "tcp://127.0.0.1:$port", array_slice($argv, 1));
$redis = new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => 'gyre']);
$redis->getConnection()->setRetryLimit(1);
$redis->getConnection()->setRetryWait(200);
$redis->getConnection()->setSentinelTimeout(5);
// Predis forgets a Sentinel that has failed once.
$redis->getConnection()->setUpdateSentinels(true);
for ($round = 1;; $round++) {
    $redis->set("php:$round", $round);
    if ($redis->get("php:$round") != $round) {
        throw new Exception("round $round was lost");
    }
    echo "$round\n";
    usleep(20000);
}
