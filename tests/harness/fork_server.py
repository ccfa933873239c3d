"""A Python process that imports bao-backup once, and then forks a process for each request.

Requests come from `forks` and `fork_client`. Each consists of a connection and the program's file
descriptors. Over the connection, the client sends the arguments, environment, working directory, umask and
descriptor numbers. The server replies with the pid, and later with the exit code. It exits when the tests do.
"""

import atexit
import fcntl
import gc
import importlib
import os
import pkgutil
import runpy
import select
import signal
import socket
import sys
import threading
import time
from contextlib import suppress
from multiprocessing.connection import Connection

import coverage
from tests.harness import isolation

import bao_backup
from bao_backup.core.documents.cluster import OpenBaoCluster
from bao_backup.core.documents.schema.scalars import struct_info

#: Modules that the program imports lazily but needs often.
LAZY = (
    "botocore.auth",
    "cryptography.hazmat.primitives.ciphers.aead",
    "zoneinfo",
    "_strptime",
)
#: Not preloaded: these modules load a cloud's library, which reads its metadata address from the environment
#: at import time.
NOT_YET = (
    "__main__",
    "federation",
    "key_services",
    "profile",
    "token_services",
    "cloud_auth.aws",
    "cloud_auth.azure",
    "cloud_auth.gcp",
)


def prepare():
    """Do the start-up work that nearly all commands share, whatever their arguments and environment."""
    found = pkgutil.walk_packages(bao_backup.__path__, "bao_backup.")
    for name in (*LAZY, *(each.name for each in found if not each.name.endswith(NOT_YET))):
        importlib.import_module(name)
    if loaded := sys.modules.keys() & {"google.auth", "azure.identity", "botocore.session"}:
        sys.exit(f"{loaded} would miss each test's variables: add the module that imports it to NOT_YET")
    struct_info(OpenBaoCluster)


def serve(*sockets):
    """Fork for each request. Returns only in the forked program, with the descriptors of its request."""
    while descriptors := socket.recv_fds(select.select(sockets, (), ())[0][0], 1, 32)[1]:
        reap()
        if os.fork() == 0:
            for requests in sockets:
                requests.close()
            if pid := os.fork():
                watch(pid, *descriptors)
            return descriptors
        for each in descriptors:
            os.close(each)
    os._exit(0)


def reap():
    """Reap the watchers that have exited. Ignoring SIGCHLD instead would discard the programs' CPU time."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def watch(pid, line, *streams):
    """Send the program's exit code to the test.

    The program is reaped only after the test has disconnected, so that its pid stays valid until then.
    """
    for each in streams:
        os.close(each)
    test = Connection(line)

    def report():
        end = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        with suppress(OSError):  # the test has disconnected
            test.send(("code", end.si_status if end.si_code == os.CLD_EXITED else -end.si_status))

    reporter = threading.Thread(target=report)
    reporter.start()
    hung_up = select.poll()
    hung_up.register(line, select.POLLRDHUP)
    hung_up.poll()
    os.kill(pid, signal.SIGKILL)
    reporter.join()
    os.waitpid(pid, 0)
    os._exit(0)


def become(line, *streams):
    """Run the requested program, as Python's command line would."""
    with Connection(line) as test:
        words, variables, folder, umask, numbers = test.recv()
        os.setsid()
        os.chdir(folder)
        os.umask(umask)
        os.environ.clear()
        os.environ.update(variables)
        time.tzset()
        test.send(("pid", os.getpid()))
    renumber(streams, numbers)
    reopen_streams()
    if measurement := coverage.Coverage.current():
        measurement.switch_context(variables.get(isolation.COVERAGE_LABEL, ""))
    if words[0] == "-m":
        sys.path[0], sys.argv = folder, words[1:]
        runpy.run_module(words[1], run_name="__main__", alter_sys=True)
    else:
        sys.path[0], sys.argv = os.path.dirname(words[0]), words
        runpy.run_path(words[0], run_name="__main__")


def renumber(descriptors, numbers):
    """Move each descriptor to its target number. All are moved aside first, since a target may be in use."""
    moved = [fcntl.fcntl(each, fcntl.F_DUPFD, max(numbers) + 1) for each in descriptors]
    for each in descriptors:
        os.close(each)
    for each, number in zip(moved, numbers, strict=True):
        os.dup2(each, number)
        os.close(each)


def reopen_streams():
    """Reopen the standard streams: Python has cached that the server's were seekable and not terminals."""
    for number, name in enumerate(("stdin", "stdout", "stderr")):
        old = getattr(sys, name)
        buffering = 1 if name == "stderr" else -1
        new = open(number, old.mode, buffering, old.encoding, old.errors, "\n", closefd=False)  # noqa: SIM115
        setattr(sys, name, new)
        setattr(sys, f"__{name}__", new)


def leave(code):
    """Exit as Python does, but skip the teardown of modules, which would take most of the time."""
    threading._shutdown()
    atexit._run_exitfuncs()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code)


if __name__ == "__main__":
    # Reset the signal handling inherited from the test that happened to start this server.
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    isolation.let_runs_fork()
    gc.disable()
    prepare()
    if measurement := coverage.Coverage.current():
        measurement.switch_context("fork server")  # otherwise each fork records the imports again
    gc.freeze()
    gc.enable()
    if sys.argv[3:]:
        isolation.guard(*sys.argv[3:])
    request = serve(*(socket.socket(fileno=int(number)) for number in sys.argv[1:3]))
    try:
        become(*request)
    except SystemExit as end:
        if not isinstance(end.code, int):
            raise
        leave(end.code)
    leave(0)
