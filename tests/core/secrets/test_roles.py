"""Which paths name roles, and when two roles are equal."""

import pytest

from bao_backup.core.barrier.mounts import Mount
from bao_backup.core.errors.configuration import ConfigurationError
from bao_backup.core.secrets.roles import (
    differing_role_fields,
    resolve_role_location,
    role_write_warning,
    select_role,
)


def method(kind, namespace=""):
    """An auth method at auth/x/."""
    return Mount(namespace=namespace, path="auth/x/", type=kind, folder=b"")


@pytest.mark.parametrize(
    ("kind", "name", "recursive", "role"),
    [
        ("approle", "role/Web", False, "web"),
        ("oidc", "role", True, ""),
        ("cert", "certs/", True, ""),
        ("kubernetes", "", True, ""),
        ("cert", "crls/Old", False, "old"),
        ("oidc", "cel/role/Web", False, "Web"),
        ("jwt", "cel/role", True, ""),
    ],
)
def test_a_path_names_roles(kind, name, recursive, role):
    """One, or all."""
    assert select_role(method(kind), name, recursive=recursive) == role


@pytest.mark.parametrize(
    ("kind", "name", "recursive", "why"),
    [
        ("userpass", "users/ada", False, "passwords cannot be restored"),
        ("ldap", "groups/", True, "the auth method is of type ldap"),
        ("approle", "role/web/secret-id", False, "secret ids cannot be restored"),
        ("approle", "role/web/role-id", False, "the path is part of a role"),
        ("jwt", "login", False, "under auth/x/role/, auth/x/cel/role/, and auth/x/config"),
        ("cert", "role/web", False, "under auth/x/certs/"),
        ("approle", "role/", False, "the path is a folder"),
        ("approle", "role/web", True, "the path is not a folder"),
    ],
)
def test_what_is_not_restorable_is_named(kind, name, recursive, why):
    """Before any server starts."""
    with pytest.raises(ConfigurationError, match=why):
        select_role(method(kind), name, recursive=recursive)


@pytest.mark.parametrize(
    ("role", "into", "expected"),
    [
        ("web", "", ("team/", "team/auth/x/role/", "web")),
        ("web", "auth/y/role/", ("team/", "team/auth/y/role/", "web")),
        ("web", "/auth/y/role/Copy", ("", "auth/y/role/", "copy")),
        ("", "sub/auth/y", ("team/sub/", "team/sub/auth/y/", "")),
    ],
)
def test_the_place(role, into, expected):
    """Its namespace is that of the auth method."""
    assert resolve_role_location(method("jwt", "team/"), role, into, "team/")[:3] == expected


@pytest.mark.parametrize(
    ("backup", "server", "fields"),
    [
        ({"a": None, "b": []}, {"a": [], "c": 0}, []),
        ({"policies": ["a"], "token_policies": ["a"]}, {"token_policies": ["a"]}, []),
        ({}, {"callback_mode": "client", "role_id": "new"}, []),
        ({"ocsp_max_retries": 0}, {"ocsp_max_retries": 4}, ["ocsp_max_retries"]),
        ({"role_id": "old"}, {"role_id": "new", "audience": "x"}, ["audience", "role_id"]),
        ({"bound_claims": {"a": True}}, {"bound_claims": {"a": 1}}, ["bound_claims"]),
    ],
)
def test_differences(backup, server, fields):
    """Only those that change what the role does."""
    assert differing_role_fields(backup, server) == fields


def test_what_a_write_leaves_out():
    """A role that is overwritten keeps its secret ids."""
    role = {"bind_secret_id": True, "local_secret_ids": True}
    assert "secret ids cannot be restored" in role_write_warning(role, None)
    assert role_write_warning(role, role) == role_write_warning({"bind_secret_id": False}, None) == ""
    assert "local_secret_ids cannot be restored" in role_write_warning(role, {"local_secret_ids": False})
