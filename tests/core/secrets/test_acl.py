"""Which policies take something away from a token."""

import json

import pytest

from bao_backup.core.secrets.policies import parse_rules, restricting_rules

ROLE = """
path "kv/*" { capabilities = ["read", "list"] }
path "pki/issue/+" { capabilities = ["update"] }
path "kv/own" { capabilities = ["read", "list"] }
"""


def block(path, *capabilities, more=""):
    """One rule in HCL."""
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
        # The more specific path wins, with its fewer capabilities.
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
def test_restricting(policy, restricts):
    """Beside the policy of a role."""
    assert any(restricting_rules(parse_rules(policy), parse_rules(ROLE))) is restricts
