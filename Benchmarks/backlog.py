"""Three nodes: pushes and pops of a short list and a long one in turn, and how long the rewrite of a large collection stops a node."""

import argparse
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median

from rig import Node, Rig, resp_ports


def rates(rig: Rig, nodes: list[Node], entries: int, size: int) -> None:
    ports, value = resp_ports(nodes), f"VALUE{size}"

    def fill(key: str, count: int) -> None:
        rig.load(ports, f"RPUSH {key}{f' {value}' * 100}|ECHO n:NEXT", 3600, count // 100, clients=6)

    fill("short", 1000)
    for part in 0.1, 0.9:
        fill("long", int(entries * part))
        print(f"after {entries * part:.0f} more entries: {max(node.memory_bytes() for node in nodes) >> 20} MiB resident")
    # The short one stays below a quarter of what one record holds.
    burst = (8 << 20) // size
    rows = {"push": f"RPUSH LIST {value}", "pop": "LPOP LIST", "both": f"RPUSH LIST {value}|LPOP LIST"}
    found: dict[tuple[str, str], list[float]] = {}
    for _ in range(7):
        for row, commands in rows.items():
            for key in "short", "long":
                found.setdefault((row, key), []).append(rig.load(ports, commands.replace("LIST", key) + "|ECHO n:NEXT", 60, burst).rate)
    for row in rows:
        short, long = median(found[row, "short"]), median(found[row, "long"])
        print(f"{row}: short {short:.0f}/s, long {long:.0f}/s, {long / short:.2f} x")


def pauses(rig: Rig, nodes: list[Node]) -> None:
    kinds = {"HSET": (" f:NEXT VALUE1000", 30_000), "ZADD": (" 1.5 m:NEXT", 880_000), "RPUSH": (" e:NEXT", 350_000)}
    for command, (member, count) in kinds.items():
        with ThreadPoolExecutor(1) as pool:
            # Twice, so that it is rewritten at its full size.
            line = f"{command} {command}{member * 200}"
            writes = [pool.submit(rig.load, resp_ports(nodes[:1]), line, 600, count, 1) for _ in range(2)]
            clients = [node.client() for node in nodes]
            waits = []
            while not writes[1].done():
                for client in clients:
                    began = time.monotonic()
                    client("PING")
                    waits.append(time.monotonic() - began)
                time.sleep(0.002)
            print(f"{command}: longest PINGs", *(f"{wait * 1000:.0f}" for wait in sorted(waits)[-5:]), "ms;", end=" ")
            print(f"longest write {max(one.result().longest for one in writes):.0f} ms", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("gyre")
    parser.add_argument("step", choices=["rates", "pauses"])
    parser.add_argument("--entries", type=int, default=2_000_000)
    parser.add_argument("--bytes", type=int, default=540)
    options = parser.parse_args()
    with Rig() as rig:
        nodes = rig.cluster(options.gyre, cache="128MiB")
        if options.step == "rates":
            rates(rig, nodes, options.entries, options.bytes)
        else:
            pauses(rig, nodes)


main()
