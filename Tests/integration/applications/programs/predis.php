<?php
// Predis.
require_once 'Predis/autoload.php';
$client = new Predis\Client(['host' => '127.0.0.1', 'port' => (int) $argv[1]]);
$answers = $client->transaction(function ($transaction): void {
    $transaction->set('predis', '1');
    $transaction->incr('predis');
});
$client->expire('predis', 100);
exit($answers[1] === 2 && $client->get('predis') === '2' && $client->ttl('predis') > 90 && $client->del('predis') === 1 ? 0 : 1);
