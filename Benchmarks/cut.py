"""How long Redis clients wait when the network is cut and connections stay open.

unshare --net python3 Benchmarks/cut.py GYRE [SIDES=1|2,3] [CUTS=5]

Wants root and `ip`. Each node runs as a user of its own, so that its packets have an address of their own; those between the two sides are routed
to nowhere for seven seconds at a time. Every node has clients for each command. K is a new key each time.
"""

import collections
import itertools
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time

COMMANDS = ["SET K v", "GET K", "INCR K", "LPUSH K v", "DEL K", "SET shared v", "INCR counter"]
CLIENTS = 4
CUT_SECONDS = 7
# The table of routes that leads nowhere while it has one.
SINK = 99


def ip(*lines: str) -> None:
    for line in lines:
        subprocess.run(["ip", *line.split()], check=True)


def address(node: int) -> str:
    return f"127.0.0.{10 + node}"


def lay_out(left: list[int], right: list[int]) -> None:
    """A blackhole route would tell the sender; a device that nobody listens to does not."""
    if socket.if_nameindex() != [(1, "lo")]:
        raise SystemExit("this changes routes: start it with `unshare --net`")
    ip("link set lo up", "rule add pref 1000 lookup local", "rule del pref 0")
    ip("link add sink type veth peer name void", "link set sink arp off up", "link set void up")
    with open("/proc/sys/net/ipv4/conf/sink/route_localnet", "w") as setting:
        setting.write("1")
    for node in left + right:
        ip(f"addr add {address(node)}/8 dev lo", f"route add local 127.0.0.0/8 dev lo src {address(node)} table {100 + node}")
        ip(f"rule add pref 500 uidrange {40000 + node}-{40000 + node} lookup {100 + node}")
    for one, other in [*itertools.product(left, right), *itertools.product(right, left)]:
        ip(f"rule add pref 100 from {address(one)} to {address(other)} lookup {SINK}")


def serve(gyre: str, node: int, home: str) -> "subprocess.Popen[bytes]":
    flags = f"--name n{node} --listen {address(node)}:7400 --resp {address(node)}:7402 --seed {address(1)}:7400 --seed {address(2)}:7400"
    command = [gyre, "serve", "--data", f"{home}/n{node}", *flags.split()]
    return subprocess.Popen(command, user=40000 + node, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def client(node: int, name: str, command: str, stop: threading.Event, waits: list[tuple[float, int, str]]) -> None:
    with socket.create_connection((address(node), 7402), timeout=15) as connection, connection.makefile("rb") as answers:
        for number in itertools.count():
            if stop.wait(0.02 if "K" in command else 0.001):
                return
            began = time.monotonic()
            connection.sendall(command.replace("K", f"{name}:{number}").encode() + b"\r\n")
            answer = answers.readline().decode()
            waits.append((time.monotonic() - began, node, answer.split()[0] if answer[0] == "-" else "done"))


def main() -> None:
    gyre, sides, cuts = (sys.argv[1:] + ["1|2,3", "5"][len(sys.argv) - 2 :])[:3]
    left, right = ([int(node) for node in side.split(",")] for side in sides.split("|"))
    lay_out(left, right)
    waits: dict[str, list[tuple[float, int, str]]] = {command: [] for command in COMMANDS}
    stop = threading.Event()
    clients = [
        threading.Thread(target=client, args=(node, f"k{number}", command, stop, waits[command]))
        for number, (node, command, _) in enumerate(itertools.product(left + right, COMMANDS, range(CLIENTS)))
    ]
    with tempfile.TemporaryDirectory() as home:
        os.chmod(home, 0o777)
        nodes = [serve(gyre, node, home) for node in left + right]
        try:
            time.sleep(6)
            for thread in clients:
                thread.start()
            time.sleep(2)
            for _ in range(int(cuts)):
                ip(f"route add 127.0.0.0/8 dev sink table {SINK}")
                time.sleep(CUT_SECONDS)
                ip(f"route flush table {SINK}")
                time.sleep(CUT_SECONDS)
            stop.set()
            for thread in clients:
                thread.join()
        finally:
            stop.set()
            for node in nodes:
                node.kill()
                node.wait()
    for command, some in waits.items():
        longest, node, answer = max(some)
        late = dict(collections.Counter(f"n{node} {answer}" for wait, node, answer in some if wait > 2))
        print(f"{command}: longest {longest:.2f} s (n{node}, {answer}); of {len(some)} later than 2 s: {late or 'none'}")


if __name__ == "__main__":
    main()
