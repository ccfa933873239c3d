"""The site's document: its first version, how a page's YAML changes it, and which Secrets it names."""

from tests.servers.manual.site import BUCKET, PREFIX

#: These fields are replaced rather than merged, because a page always shows them in full.
_REPLACED = ("auth",)


def first_document(site):
    """Return enough of the future document for `policy` to print the permissions before `init` runs."""
    backup = {
        "schedule": site.schedule,
        "retention": {"keepDaily": 7},
        "auth": {"method": "token", "secretRef": {"name": "openbao-token"}},
        "target": {"bucket": BUCKET, "pathPrefix": PREFIX, "endpoint": site.minio.url},
    }
    return {
        "apiVersion": "openbao.org/v1alpha1",
        "kind": "OpenBaoCluster",
        "metadata": {"name": "openbao"},
        "spec": {"connection": {"addresses": site.cluster.addresses}, "backup": backup},
    }


def with_fragment(document, fragment):
    """Return the document merged with a page's YAML, which is a whole document or a part of `spec.backup`."""
    if "spec" not in fragment:
        fragment = {"spec": {"backup": fragment}}
    changed = _merged(document, fragment)
    backup = changed["spec"]["backup"]
    for secondary in backup.get("secondaryTargets", ()):
        secondary["target"].setdefault("endpoint", backup["target"]["endpoint"])
    return changed


def _merged(old, new):
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    return old | {name: new[name] if name in _REPLACED else _merged(old.get(name), new[name]) for name in new}


def store_secrets(document):
    """Return the names of the Secrets with store keys, keyed by their options for `policy store`."""
    backup = document["spec"]["backup"]
    owners = {"": backup["target"], "--for prune": backup.get("prune")}
    owners |= {f"--target-name {each['name']}": each["target"] for each in backup.get("secondaryTargets", ())}
    return {options: owner["credentialsSecretRef"]["name"] for options, owner in owners.items() if owner}


def login_secret(document):
    """Return the name of the Secret that holds the login for backups."""
    return document["spec"]["backup"]["auth"]["secretRef"]["name"]
