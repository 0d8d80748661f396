"""Runs each application in its own process, against a cluster that the tests of a file share.

Libraries such as Django and Celery keep global settings, install signal handlers and leave threads behind.
"""

import contextlib
import inspect
import multiprocessing
import os
import signal
import traceback

import pytest


@pytest.fixture(scope="module")
def nodes(module_cluster):
    return module_cluster(3, partitions=64)


@pytest.fixture
def port(nodes):
    return nodes[0].ports["resp"]


@pytest.fixture
def url(port):
    return f"redis://127.0.0.1:{port}"


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem):
    """Calls the test function in a child process, unless it starts servers itself with the `cluster` fixture."""
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(pyfuncitem.obj).parameters}
    if "cluster" in arguments:
        return None
    context = multiprocessing.get_context("fork")
    receiver, sender = context.Pipe(duplex=False)
    child = context.Process(target=_run, args=(pyfuncitem.obj, arguments, sender))
    child.start()
    sender.close()
    try:
        failure = receiver.recv()
    except EOFError:
        failure = "the test's process ended without a result"
    finally:
        # This also ends the workers that the test has started.
        with contextlib.suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGKILL)
        child.kill()
        child.join()
    if failure is not None:
        pytest.fail(failure, pytrace=False)
    return True


def _run(function, arguments, sender):
    os.setpgid(0, 0)
    try:
        function(**arguments)
    except Exception:  # noqa: BLE001 (the parent reports it)
        sender.send(traceback.format_exc())
    else:
        sender.send(None)
