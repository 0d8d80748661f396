"""Adds network latency between regions on one machine. SIGSTOP interrupts their links, and SIGCONT restores them.

usage: delay.py ROUND_TRIP_MS PORT:TARGET_PORT…
"""

import asyncio
import contextlib
import sys
import time
from functools import partial

DELAY = float(sys.argv[1]) / 2000


async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    under_way: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(1024)

    async def take() -> None:
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 18):
                await under_way.put((time.monotonic() + DELAY, data))
        await under_way.put((0, b""))

    taking = asyncio.create_task(take())
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while (piece := await under_way.get())[1]:
            await asyncio.sleep(piece[0] - time.monotonic())
            writer.write(piece[1])
            await writer.drain()
    taking.cancel()


async def connect(target: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", target)
        await asyncio.gather(carry(reader, far_writer), carry(far_reader, writer))


async def main() -> None:
    pairs = [[int(port) for port in pair.split(":")] for pair in sys.argv[2:]]
    servers = [await asyncio.start_server(partial(connect, target), "127.0.0.1", port) for port, target in pairs]
    print("ready", flush=True)
    await asyncio.gather(*(server.serve_forever() for server in servers))


asyncio.run(main())
