"""How long Redis clients wait when the network is cut and connections stay open.

unshare --net python3 Benchmarks/cut.py GYRE [SIDES=1|2,3] [CUTS=5]

Wants root and `ip`. Each node runs as a user of its own, so that its packets have an address of their own; those between the two sides are routed
to nowhere for seven seconds at a time. Every node has clients for each command. K is a new key each time.
"""

import collections
import itertools
import socket
import subprocess
import sys
import threading
import time

from rig import Cluster, Launcher, Node, is_error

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


def serve(cluster: Launcher, numbers: list[int]) -> Cluster:
    nodes = cluster(0)
    cluster.directory.chmod(0o755)
    nodes.directory.chmod(0o777)
    for number in numbers:
        nodes.add(f"n{number}", host=address(number), wrapper=["setpriv", f"--reuid={40000 + number}"], http=None, wait=False)
    nodes.wait_until_healthy()
    return nodes


def client(node: Node, name: str, command: str, stop: threading.Event, waits: list[tuple[float, str, str]]) -> None:
    with node.client(timeout=15) as connection:
        for number in itertools.count():
            if stop.wait(0.02 if "K" in command else 0.001):
                return
            began = time.monotonic()
            reply = connection(*command.replace("K", f"{name}:{number}").split())
            waits.append((time.monotonic() - began, node.name, f"-{reply.split()[0]}" if is_error(reply) else "done"))


def main() -> None:
    gyre, sides, cuts = (sys.argv[1:] + ["1|2,3", "5"][len(sys.argv) - 2 :])[:3]
    left, right = ([int(node) for node in side.split(",")] for side in sides.split("|"))
    lay_out(left, right)
    waits: dict[str, list[tuple[float, str, str]]] = {command: [] for command in COMMANDS}
    stop = threading.Event()
    with Launcher(gyre) as cluster:
        clients = [
            threading.Thread(target=client, args=(node, f"k{number}", command, stop, waits[command]))
            for number, (node, command, _) in enumerate(itertools.product(serve(cluster, left + right), COMMANDS, range(CLIENTS)))
        ]
        try:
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
    for command, some in waits.items():
        longest, node, answer = max(some)
        late = dict(collections.Counter(f"{node} {answer}" for wait, node, answer in some if wait > 2))
        print(f"{command}: longest {longest:.2f} s ({node}, {answer}); of {len(some)} later than 2 s: {late or 'none'}")


if __name__ == "__main__":
    main()
