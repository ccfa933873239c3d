"""Clients that keep writing during a restore."""

import itertools
import threading
from contextlib import contextmanager

from tests.harness.process import wait_until
from tests.servers.restore.desk import quietly


@contextmanager
def clients(cluster, namespaces):
    """Keep writing in each namespace: update three versioned secrets, create one, and delete an older one."""
    ended, rounds = threading.Event(), itertools.count()

    def write():
        number = next(rounds)
        for namespace in namespaces:
            for hot in range(3):
                cluster.call_api("POST", f"{namespace}busy/data/hot{hot}", {"data": {"n": number}})
            cluster.call_api("POST", f"{namespace}busy/data/job{number}", {"data": {"n": number}})
            cluster.call_api("DELETE", f"{namespace}busy/metadata/job{number - 2}")

    def keep_writing():
        while not ended.wait(0.3):
            quietly(write)

    for namespace in namespaces:
        cluster.call_api("POST", f"{namespace}sys/mounts/busy", {"type": "kv-v2"})
        wait_until(
            "the engine",
            lambda at=f"{namespace}busy/config": quietly(lambda: cluster.call_api("GET", at)),
            seconds=60,
        )
    write()
    thread = threading.Thread(target=keep_writing)
    thread.start()
    try:
        yield write
    finally:
        ended.set()
        thread.join()
