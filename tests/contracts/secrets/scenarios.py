"""The scenario for each kind of engine and auth method, by mount type.

A scenario receives a `Site` and the `Services`, fills mounts on that site, and yields each `Mount`.
"""

from tests.contracts.secrets import database, kv, logins, pki, ssh, transit

SCENARIOS = {
    "kv": kv.fill,
    "transit": transit.fill,
    "pki": pki.fill,
    "ssh": ssh.fill,
    "database": database.fill,
    "approle": logins.fill_approle,
    "jwt": logins.fill_jwt,
    "kubernetes": logins.fill_kubernetes,
    "cert": logins.fill_cert,
}
