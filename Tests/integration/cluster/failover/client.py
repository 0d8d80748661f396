"""Writes and reads with one retry, or has Celery do jobs. Prints a line for each round.

python3 client.py sentinel|listener|balanced|producer|worker OPTIONS PORT...
"""

import contextlib
import itertools
import json
import os
import sys
import threading
import time

import redis
from redis.backoff import ConstantBackoff
from redis.retry import Retry

kind, options, ports = sys.argv[1], {"socket_timeout": 5, **json.loads(sys.argv[2])}, [int(port) for port in sys.argv[3:]]
ONCE = Retry(ConstantBackoff(0.2), 1)


def rounds(execute):
    # The retries within redis-py go to the address that has failed, without a question to a Sentinel.
    def send(*words):
        return ONCE.call_with_retry(lambda: execute(*words), lambda _: None)

    for number in itertools.count():
        key = f"{os.getpid()}:{number}"
        send("SET", key, number)
        assert int(send("GET", key)) == number
        print(number, flush=True)
        time.sleep(0.02)


def by_switches():
    """Asks once, and then moves by nothing but the +switch-master of any node."""
    nodes = {port: redis.Redis("127.0.0.1", port, retry=None, **options) for port in ports}
    named = [nodes[ports[0]].sentinel_masters()["gyre"]["port"]]

    def listen(node):
        while True:
            with contextlib.suppress(redis.RedisError), node.pubsub(ignore_subscribe_messages=True) as channel:
                channel.subscribe("+switch-master")
                for message in channel.listen():
                    named.append(int(message["data"].split()[4]))
            time.sleep(0.05)

    for node in nodes.values():
        threading.Thread(target=listen, args=[node], daemon=True).start()
    return lambda *words: nodes[named[-1]].execute_command(*words)


def celery():
    from celery import Celery

    url = ";".join(f"sentinel://127.0.0.1:{port}" for port in ports)
    app = Celery("failover", broker=url, backend=url)
    app.conf.broker_transport_options = app.conf.result_backend_transport_options = {"master_name": "gyre"}
    app.conf.result_backend_always_retry = True

    @app.task(name="job")
    def job():
        return os.write(1, b"done\n")

    if kind == "worker":
        app.worker_main(["--quiet", "worker", "--pool=solo", "--without-mingle", "--without-gossip", "--without-heartbeat"])
    assert job.delay().get(timeout=60) == 5
    while True:
        print(job.apply_async(ignore_result=True), flush=True)
        time.sleep(0.1)


if kind == "sentinel":
    sentinel = redis.Sentinel([("127.0.0.1", port) for port in ports], sentinel_kwargs=options, **options)
    rounds(sentinel.master_for("gyre").execute_command)
elif kind == "balanced":
    rounds(redis.Redis(port=ports[0], retry=None, **options).execute_command)
elif kind == "listener":
    rounds(by_switches())
else:
    celery()
