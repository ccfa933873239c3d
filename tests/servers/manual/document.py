"""The site's document: how it begins, how a page's YAML changes it, and which Secrets it names."""

from tests.servers.manual.site import BUCKET, PREFIX

#: A page that shows one of these shows all of it.
_REPLACED = ("auth",)


def first_document(site):
    """What `init` is going to write, as far as `policy` needs it to print the permissions beforehand."""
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
    """The document with the fields of a page's YAML: a whole document, or a part of `spec.backup`."""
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
    """The Secrets with keys of the store, by the options with which `policy` prints their permissions."""
    backup = document["spec"]["backup"]
    owners = {"": backup["target"], "--for prune": backup.get("prune")}
    owners |= {f"--target-name {each['name']}": each["target"] for each in backup.get("secondaryTargets", ())}
    return {options: owner["credentialsSecretRef"]["name"] for options, owner in owners.items() if owner}


def login_secret(document):
    """The Secret with the backups' login."""
    return document["spec"]["backup"]["auth"]["secretRef"]["name"]
