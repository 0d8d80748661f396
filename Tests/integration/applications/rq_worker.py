"""RQ's worker without a race at its end, which it has with any server.

RQ 3.1 sends UNSUBSCRIBE and then stops its listening thread. If the reply comes in between, the thread begins to wait for another minute, and the
stop of redis-py 8.2 waits for it.
"""

from rq import SimpleWorker


class Worker(SimpleWorker):
    def unsubscribe(self):
        self.pubsub_thread.stop(timeout=0)
        super().unsubscribe()
