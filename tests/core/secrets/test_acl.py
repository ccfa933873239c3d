"""Which ACL policies reduce a token's access."""

import json

import pytest

from bao_backup.core.secrets.policies import parse_rules, restricting_rules

ROLE = """
path "kv/*" { capabilities = ["read", "list"] }
path "pki/issue/+" { capabilities = ["update"] }
path "kv/own" { capabilities = ["read", "list"] }
"""


def block(path, *capabilities, more=""):
    """Return one ACL rule in HCL."""
    return f'path "{path}" {{\n  capabilities = {json.dumps(capabilities)}\n  {more}\n}}'


@pytest.mark.parametrize(
    ("policy", "restricts"),
    [
        (block("other/*", "deny"), True),
        ('path "other" { policy = "deny" }', True),
        (json.dumps({"path": {"other": {"capabilities": ["deny"]}}}), True),
        (json.dumps({"path": [{"other": [{"capabilities": ["deny"]}]}]}), True),
        (block("other", "update", more='denied_parameters = { "ttl" = [] }'), True),
        (block("other", "update", more='min_wrapping_ttl = "1s"'), True),
        # The more specific path wins, even if it has fewer capabilities.
        (block("kv/prod", "list"), True),
        (block("kv/prod/*"), True),
        (block("kv/+/db", "list"), True),
        (block("kv/{{identity.entity.name}}/*", "list"), True),
        (block("pki/issue/admin", "read"), True),
        ('path "pki/issue/admin" { policy = "read" }', True),
        ('path "pki/issue/admin" { policy = "write" }', False),
        (block("kv/prod", "read", "list", "update"), False),
        (block("kv/*", "update"), False),
        (block("kv/own", "update"), False),
        (block("*", "update"), False),
        (block("pki/issue/a/b", "read"), False),
        (block("deny", "read"), False),
        (block("https://a#b", "read", more='# capabilities = ["deny"]\n /* deny */ // deny'), False),
        ("", False),
    ],
)
def test_a_policy_restricts_a_role_by_deny_a_constraint_or_a_narrower_weaker_path(policy, restricts):
    """An ACL policy restricts if it can take away access that the role's other policies grant.

    A constraint is a setting such as denied_parameters. A policy that only adds grants does not restrict.
    """
    assert any(restricting_rules(parse_rules(policy), parse_rules(ROLE))) is restricts
