"""Rates of Redis commands on one node, with redis-benchmark: 64 clients with a connection each; medians of rounds in turn.

usage: commands.py kinds GYRE [ROUNDS] [OTHER]   counters, scripts and collections beside SET and GET, of another program too
       commands.py sizes GYRE [ROUNDS]           changing one member of 10 and of 100,000, also by one client
       commands.py queue PORT [SECONDS] [PAUSE]  a running node: pops from a queue of 100,000 jobs, new and after it was worked on
       commands.py scripts PORT...               running servers, Redis too: what scripts cost
"""

import contextlib
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator

from rig import Client, Launcher

ANY = "__rand_int__"
VALUE = "x" * 100
SCRIPT = "redis.call('GET', KEYS[1]) return redis.call('SET', KEYS[1], ARGV[1])"
KINDS = {
    "SET": ["SET", f"k{ANY}", VALUE],
    "GET": ["GET", f"k{ANY}"],
    "INCR": ["INCR", f"c{ANY}"],
    "INCR of one key": ["INCR", "one"],
    "script": ["EVAL", SCRIPT, "1", f"k{ANY}", VALUE],
    "HSET": ["HSET", f"h{ANY}", "f", VALUE],
    "SADD": ["SADD", f"s{ANY}", "member"],
    "ZADD": ["ZADD", f"z{ANY}", ANY, "member"],
    "LPUSH": ["LPUSH", f"l{ANY}", VALUE],
    "LPUSH on one queue": ["LPUSH", "queue", VALUE[:20]],
    "HGETALL of 10 fields": ["HGETALL", "ten"],
}
# What fills a collection, and what changes one member of it.
SIZES = {
    "HSET": (f"HSET KEY {ANY} {VALUE[:20]}",) * 2,
    "SADD": (f"SADD KEY {ANY}",) * 2,
    "ZADD": (f"ZADD KEY {ANY} {ANY}",) * 2,
    "LSET": (f"RPUSH KEY {VALUE[:20]}", f"LSET KEY {ANY} {VALUE[:20]}"),
    "SETBIT (sizes in 1,000 bits)": ("SETBIT KEY KEY000 1", "SETBIT KEY 7 1"),
}


@contextlib.contextmanager
def node(gyre: str) -> Iterator[int]:
    with Launcher(gyre) as cluster:
        yield cluster(1)[0].ports["resp"]


def rate(port: int, words: list[str], count: int = 60_000, keys: int = 100_000, clients: int = 64) -> float:
    command = ["redis-benchmark", "-h", "127.0.0.1", "-p", str(port), "-c", str(clients), "-n", str(count), "-r", str(keys), "--csv"]
    last = subprocess.run(command + words, stdout=subprocess.PIPE, text=True, check=True, timeout=120).stdout.splitlines()[-1]
    return float(last.split(",")[-7].strip('"'))


def fill(port: int, command: str, count: int) -> None:
    lines = "".join(command.replace(ANY, f"{number:012}") + "\r\n" for number in range(count))
    subprocess.run(["redis-cli", "-p", str(port), "--pipe"], input=lines, text=True, stdout=subprocess.DEVNULL, check=True)


def in_turn(rounds: int, runs: list[tuple]) -> list[tuple[float, ...]]:
    return list(zip(*([rate(*run) for run in runs] for _ in range(rounds))))


def kinds(gyre: str, rounds: str = "3", other: str = "") -> None:
    """Each kind has a new node, where its keys are there already."""
    with node(other or gyre) as beside:
        fill(beside, " ".join(KINDS["SET"]), 100_000)
        for name, words in KINDS.items():
            base = "GET" if "GET" in name else "SET"
            with node(gyre) as port:
                fill(port, f"HSET ten {ANY} 1", 10)
                fill(port, " ".join(KINDS["SET"] if name in ("GET", "script") else words), 100_000)
                own, theirs = map(statistics.median, in_turn(int(rounds), [(port, words, 20_000), (beside, KINDS[base], 20_000)]))
            print(f"{name:22} {own:7.0f} a second, {own / theirs:.2f} x {base} ({theirs:.0f})", flush=True)


def sizes(gyre: str, rounds: str = "3") -> None:
    for name, (filling, change) in SIZES.items():
        with node(gyre) as port:
            for size in (10, 100_000):
                fill(port, filling.replace("KEY", str(size)), size)
            for clients, count in ((64, 10_000), (1, 200)):
                runs = [(port, change.replace("KEY", str(size)).split(), count, size, clients) for size in (10, 100_000)]
                # A round has short turns, so that both meet the same machine; with 64 clients so many that the journal is begun anew.
                means = [map(statistics.harmonic_mean, in_turn(15, runs)) for _ in range(int(rounds))]
                small, large = map(statistics.median, zip(*means))
                print(
                    f"{name}, {clients} at a time: {small:.0f} a second into 10, {large:.0f} into 100,000, {large / small:.2f} x",
                    flush=True,
                )


def queue(port: str, seconds: str = "60", pause: str = "0") -> None:
    def pops(key: str) -> float:
        rate(int(port), ["RPUSH", key, VALUE], 20_000)
        return rate(int(port), ["LPOP", key], 20_000)

    fill(int(port), f"RPUSH queue:old {VALUE}", 100_000)
    end, jobs = time.monotonic() + float(seconds), 0
    while time.monotonic() < end:
        pops("queue:old")
        jobs += 20_000
        time.sleep(float(pause))
    fill(int(port), f"RPUSH queue:new {VALUE}", 100_000)
    old, new = map(statistics.median, zip(*((pops("queue:old"), pops("queue:new")) for _ in range(5))))
    began = time.monotonic()
    fill(int(port), "DEL queue:old queue:new", 1)
    print(f"{old:.0f} pops a second after {jobs} jobs, {new:.0f} when new, {old / new:.2f} x; DEL of both {time.monotonic() - began:.3f} s")


def scripts(*ports: str) -> None:
    def call(port: int, *words: str) -> str:
        with Client(port) as client:
            return str(client(*words))

    numbers = [int(port) for port in ports]
    long = "".join(f"local function f{n}(a, b) {'if a > b then a = a .. b end ' * 8}return a end\n" for n in range(150)) + "return 1"
    hashes = {call(port, "SCRIPT", "LOAD", long) for port in numbers}
    for port in numbers:
        call(port, "DEL", "similar", "random")
        fill(port, " ".join(KINDS["SET"]), 100_000)
        fill(port, f"RPUSH similar {'x' * 101}{ANY}{'y' * 400}", 15_000)
        call(port, "EVAL", "for i=1,15000 do redis.call('RPUSH', 'random', redis.sha1hex(i):rep(13)) end", "0")
    read = "return #redis.call('LRANGE', KEYS[1], 0, -1)"
    for name, words, count, clients in [
        ("GET and SET, 64 clients", KINDS["script"], 10_000, 64),
        ("return 1, 64 clients", ["EVAL", "return 1", "0"], 20_000, 64),
        ("return 1", ["EVAL", "return 1", "0"], 5_000, 1),
        (f"{len(long) // 1000} KB that do nothing", ["EVALSHA", *hashes, "0"], 2_000, 1),
        ("1,000 GETs", ["EVAL", "for i=1,1000 do redis.call('GET', KEYS[1]) end", "1", f"k{ANY}"], 100, 1),
        ("15,000 similar texts", ["EVAL", read, "1", "similar"], 3, 1),
        ("15,000 random texts", ["EVAL", read, "1", "random"], 3, 1),
    ]:
        rates = map(statistics.median, in_turn(7, [(port, words, count, 100_000, clients) for port in numbers]))
        print(f"{name:26}", *(f"{1e6 / each:10.0f} µs" for each in rates), flush=True)


MODES = {"kinds": kinds, "sizes": sizes, "queue": queue, "scripts": scripts}
if len(sys.argv) < 3 or sys.argv[1] not in MODES:
    sys.exit(__doc__)
MODES[sys.argv[1]](*sys.argv[2:])
