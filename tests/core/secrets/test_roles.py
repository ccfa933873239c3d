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
    """Return the mount of an auth method at auth/x/."""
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
def test_a_role_path_selects_one_role_and_a_recursive_folder_selects_all(kind, name, recursive, role):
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
def test_a_path_that_is_not_a_restorable_role_is_refused_with_the_reason(kind, name, recursive, why):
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
def test_a_roles_destination_resolves_to_the_auth_methods_namespace_folder_and_name(role, into, expected):
    """The role is restored into its own auth method by default, or else into the given path."""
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
def test_role_comparison_ignores_empty_default_and_legacy_fields(backup, server, fields):
    """A backup's auth role is compared with the server's. Only differences in behaviour are listed."""
    assert differing_role_fields(backup, server) == fields


def test_writing_an_approle_warns_about_secret_id_settings_that_cannot_be_restored():
    """A new role has lost its secret IDs. An overwritten role keeps them, so it gets no such warning."""
    role = {"bind_secret_id": True, "local_secret_ids": True}
    assert "secret ids cannot be restored" in role_write_warning(role, None)
    assert role_write_warning(role, role) == role_write_warning({"bind_secret_id": False}, None) == ""
    assert "local_secret_ids cannot be restored" in role_write_warning(role, {"local_secret_ids": False})
