"""The contract of `secrets restore` for every kind of mount, within each product and across products.

A restored part is checked by using it. The target server is taken to support a part if the same scenario
created that part there. Restoring any other part must be refused.
"""

from contextlib import contextmanager

import pytest
from tests.contracts.secrets.scenarios import SCENARIOS
from tests.harness.errors import HarnessError
from tests.harness.fixtures import repeated
from tests.harness.openbao.server_program import OPENBAO, OPENBAO_BEFORE, PROGRAMS, VAULT

from bao_backup.adapters.openbao.secrets.auth_methods import auth_method_folders
from bao_backup.adapters.openbao.secrets.kinds import KINDS
from bao_backup.core.errors.keys import SecretNotWrittenError
from bao_backup.core.secrets.roles import ROLE_FOLDERS

pytestmark = pytest.mark.servers

ALL_KINDS = ("kv", *KINDS, *ROLE_FOLDERS)
#: Pairs of the server that made the backup and the server that it is restored into.
ROUTES = [*((name, name) for name in PROGRAMS), (VAULT, OPENBAO), (OPENBAO, VAULT)]


def cases():
    """Yield each kind on each route.

    Routes from the older OpenBao are marked as repeats. So is PKI from Vault, because PKI takes longer than
    all other kinds together.
    """
    for kind in ALL_KINDS:
        for source, target in ROUTES:
            is_repeat = source == OPENBAO_BEFORE or (kind == "pki" and source == VAULT)
            yield repeated(kind, source, target) if is_repeat else (kind, source, target)


@pytest.mark.parametrize("kind", [*KINDS, *ROLE_FOLDERS])
def test_every_restorable_part_of_each_mount_kind_is_covered_by_a_scenario(servers, kind):
    """This test fails when `secrets restore` gains a kind of mount, or a part, without a test scenario.

    A part is an item such as a role, a key or a setting. KV mounts are not checked here.
    """
    assert kind in SCENARIOS
    if kind in KINDS:
        prefixes = [part.prefix for part in KINDS[kind].parts(None, "engine/")]
    else:
        prefixes = auth_method_folders(None, "auth/method/", kind)
    paths = [
        part.path for server in servers.values() for mount in server.mounts[kind] for part in mount.parts
    ]
    assert [prefix for prefix in prefixes if not any(path.startswith(prefix) for path in paths)] == []


@pytest.mark.parametrize(("kind", "source", "target"), list(cases()))
def test_each_kind_of_mount_works_after_being_restored_whole_and_part_by_part(servers, kind, source, target):
    """`secrets restore` restores each mount into an empty server, and then each part after destroying it.

    A part is an item such as a role or a key. If the target server does not support a part, restoring that
    part or its whole mount raises an error, and the other parts still work. Among PKI mounts that differ only
    in their key size, each part is restored alone just once.
    """
    route = Route(servers[source], servers[target])
    possible = {name_of(mount, part) for mount in servers[target].mounts[kind] for part in mount.parts}
    restored_alone = set()
    for mount in servers[source].mounts[kind]:
        parts = [part for part in mount.parts if name_of(mount, part) in possible]
        foreign = [part for part in mount.parts if part not in parts]
        try:
            route.whole(mount, parts, foreign)
            for part in foreign:
                with naming(f"{mount.path}{part.path}, which the server cannot hold"):
                    route.refused(mount, part)
            for part in parts:
                if name_of(mount, part) not in restored_alone:
                    restored_alone.add(name_of(mount, part))
                    with naming(f"{mount.path}{part.path} alone"):
                        route.alone(mount, part)
        finally:
            route.site.call_api("DELETE", mount.call)


class Route:
    """Restores from one server's backup into another server."""

    def __init__(self, source, target):
        self.site, self._backup, self._binary = target.site, source.backup, source.site.cluster.binary
        self._server = target.server

    def whole(self, mount, parts, foreign):
        """Restore the whole mount, and assert that each supported part works.

        The restore must fail if and only if the mount has an unsupported part.
        """
        if foreign:
            with naming(f"all of {mount.path}"), pytest.raises(SecretNotWrittenError):
                self._restore(mount.path, recursive=True, enable=True)
        else:
            self._restore(mount.path, recursive=True, enable=True)
            again = self._restore(mount.path, recursive=True, enable=True)
            assert [step for step in again.steps if step.action not in ("unchanged", "not compared")] == []
        for part in parts:
            with naming(f"{mount.path}{part.path} after the restore of its mount"):
                part.use(self.site)

    def refused(self, mount, part):
        """Assert that restoring an unsupported part fails, and leaves nothing at its path."""
        with pytest.raises(SecretNotWrittenError):
            self._restore(mount.path + part.path)
        assert self.site.status("GET", mount.path + part.path) >= 400

    def alone(self, mount, part):
        """Destroy the part, assert that it is unusable, restore it, and assert that it works again."""
        if part.lose:
            part.lose(self.site)
        else:
            self.site.call_api("DELETE", mount.path + part.path)
        with pytest.raises((AssertionError, HarnessError)):
            part.use(self.site)
        self._restore(mount.path + part.path, overwrite=part.overwrite)
        part.use(self.site)

    def _restore(self, path, **options):
        return self._backup.restore(
            path, self._server, confirm=lambda _: True, server_binary=self._binary, **options
        )


def name_of(mount, part):
    """Return a name for the part that is the same on every server."""
    return (mount.family or mount.path) + (part.name or part.path)


@contextmanager
def naming(what):
    """Add a note to any exception, so that a failure names the part that it concerns."""
    try:
        yield
    except BaseException as error:
        error.add_note(what)
        raise
