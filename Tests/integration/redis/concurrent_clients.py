"""Helpers for tests in which several clients work at once."""

import collections
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor


@contextlib.contextmanager
def repeating(jobs):
    """For each (node, job), a client repeats the job until the block ends, and at least once. Yields the list of results."""
    over = threading.Event()
    results = []

    def repeat(node, job):
        with node.client() as client:
            while True:
                results.append(job(client))
                if over.is_set():
                    return

    with ThreadPoolExecutor(len(jobs)) as pool:
        futures = [pool.submit(repeat, *pair) for pair in jobs]
        try:
            yield results
        finally:
            over.set()
        for future in futures:
            future.result()


def tally(replies):
    """Counts equal replies, so that thousands of them fit in a failure message."""
    return collections.Counter(replies) if isinstance(replies, list) else replies
