"""How long small values wait beside large ones.

python3 Benchmarks/large.py PORT [BYTES=8388608] [CLIENTS=32] [SECONDS=10]

Eight Redis clients write 100 bytes each, first alone, then beside CLIENTS that write BYTES each without end.
"""

import multiprocessing
import os
import socket
import statistics
import sys
import time


def client(port: int, name: str, tail: bytes, span: tuple[float, float], results: "multiprocessing.Queue[list[float]]") -> None:
    """Writes to keys of its own, one value after the other; puts the milliseconds of each into `results`."""
    times = []
    with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rb") as answers:
        time.sleep(max(0, span[0] - time.monotonic()))
        while (began := time.monotonic()) < span[1]:
            key = f"{name}:{len(times) % (100 if len(tail) < 1_000_000 else 2)}".encode()
            # In two parts: copies of large values would take the processors from the node.
            connection.sendall(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n" % (len(key), key), socket.MSG_MORE)
            connection.sendall(tail)
            if (answer := answers.readline()) != b"+OK\r\n":
                raise SystemExit(f"{name}: {answer!r}")
            times.append((time.monotonic() - began) * 1000)
    results.put(times)


def run(port: int, sizes: dict[str, int], seconds: float) -> dict[int, list[float]]:
    """The sorted times of all clients, by the size of what they write."""
    queues: dict[int, multiprocessing.Queue[list[float]]] = {size: multiprocessing.Queue() for size in sizes.values()}
    tails = {size: b"$%d\r\n%s\r\n" % (size, os.urandom(size)) for size in queues}
    span = (time.monotonic() + 1, time.monotonic() + 1 + seconds)
    clients = [multiprocessing.Process(target=client, args=(port, name, tails[size], span, queues[size])) for name, size in sizes.items()]
    for process in clients:
        process.start()
    times: dict[int, list[float]] = {size: [] for size in queues}
    for size in sizes.values():
        times[size] += queues[size].get(timeout=seconds + 30)
    for process in clients:
        process.join()
    return {size: sorted(some) for size, some in times.items()}


def main() -> None:
    port, size, count, seconds = map(int, (sys.argv[1:] + ["8388608", "32", "10"][len(sys.argv) - 2 :])[:4])
    small = {f"small{number}": 100 for number in range(8)}
    large = {f"large{number}": size for number in range(count)}
    for name, sizes in (("alone", small), ("beside", small | large)):
        for bytes_each, times in run(port, sizes, seconds).items():
            print(
                f"{name}: {bytes_each} bytes, {len(times) / seconds:.0f} a second, median {statistics.median(times):.1f} ms,"
                f" p99 {times[len(times) * 99 // 100]:.1f} ms, p99.9 {times[len(times) * 999 // 1000]:.1f} ms, longest {times[-1]:.0f} ms"
            )


if __name__ == "__main__":
    main()
