<?php
// Answers each line of the standard input through one phpredis cluster client: "incr KEY" or "keys PATTERN".
$client = new RedisCluster(null, array_slice($argv, 1), 5, 20);
while (($line = fgets(STDIN)) !== false) {
    [$command, $argument] = explode(' ', trim($line));
    try {
        echo json_encode($client->$command($argument)), "\n";
    } catch (RedisClusterException $error) {
        echo json_encode(['error' => $error->getMessage()]), "\n";
    }
}
