# Redis.pm, Redis::Fast and CHI.
use strict;
use warnings;
for my $class (qw(Redis Redis::Fast)) {
    eval "require $class" or die $@;
    my $redis = $class->new(server => "127.0.0.1:$ARGV[0]");
    $redis->set('perl' => 'v', 'EX', 100);
    $redis->get('perl') eq 'v' or die "$class: get";
    $redis->incr('perl:count') == 1 or die "$class: incr";
    $redis->multi;
    $redis->incr('perl:count');
    $redis->get('perl:count');
    my @answers = $redis->exec;
    "@answers" eq '2 2' or die "$class: exec @answers";
    $redis->del('perl', 'perl:count') == 2 or die "$class: del";
}
require CHI;
my $cache = CHI->new(driver => 'Redis', namespace => 'chi', server => "127.0.0.1:$ARGV[0]");
$cache->set('page', 'text', 100);
$cache->get('page') eq 'text' && join(' ', $cache->get_keys) eq 'page' or die 'CHI: get';
$cache->clear;
defined $cache->get('page') and die 'CHI: clear';
