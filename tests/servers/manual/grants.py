"""Grants each login and each store key of the site the permissions that `bao-backup policy` prints."""

import re

import yaml
from tests.servers.manual.document import login_secret, store_secrets


def print_policy(reader, options):
    """Return the script that `policy` prints with these options."""
    script = reader.site.home / "policy.sh"
    reader.run(f"bao-backup policy {options} > {script}")
    return script.read_text()


def paste_script(reader, script, document):
    """Have the administrator run a printed script for the user that matches the role in its first line.

    If the script creates the login for backups, save that login in its Secret.
    """
    site = reader.site
    role, secondary = re.match(r"# .*, for (\w+)(?:, target (\w+))?", script).groups()
    options = f"--target-name {secondary}" if secondary else f"--for {role}".removesuffix("--for backup")
    user = store_secrets(document).get(options, role)
    login = site.administrator.paste(script, user)
    if login and role == "backup":
        _fill_secret(site, login_secret(document), login)


def follow_policy(reader, command):
    """Run a `policy` command, have the administrator run its script, and return all of its output."""
    script = reader.site.home / "policy.sh"
    advice = reader.run(f"{{ {command}\n}} > {script}")
    paste_script(reader, script.read_text(), reader.site.read_document())
    return advice + script.read_text()


def install(reader, document):
    """Grant the Secrets of this document the permissions they need, then make it the site's document."""
    site = reader.site
    draft = site.folder / "draft.yaml"
    draft.write_text(yaml.safe_dump(document))
    # A new Secret can change the permissions of the others: with one for `prune`, the keys for backups lose
    # the permission to delete.
    if store_secrets(document) != store_secrets(site.read_document()):
        for options, name in store_secrets(document).items():
            _fill_secret(site, name, site.administrator.keys_of(name))
            site.administrator.paste(print_policy(reader, f"store --config {draft} {options}"), name)
    if not (site.folder / "secrets" / login_secret(document)).exists():
        paste_script(reader, print_policy(reader, f"server --config {draft}"), document)
    draft.replace(site.document)


def _fill_secret(site, name, files):
    for file, content in files.items():
        site.write(f"secrets/{name}/{file}", content)


def restore_token(reader, options=""):
    """Create the AppRole for restores from the printed script, and return a token of that role."""
    script = print_policy(reader, f"server --for restore --config {reader.site.document} {options}")
    login = reader.site.administrator.paste(script)
    return reader.site.cluster.call_api("PUT", "auth/approle/login", login)["auth"]["client_token"]


def use_keys(reader, user, *policies):
    """Export store keys that have the permissions which `policy store` prints for each of these options."""
    administrator = reader.site.administrator
    for options in policies:
        administrator.paste(print_policy(reader, f"store --config {reader.site.document} {options}"), user)
    keys = administrator.keys_of(user)
    reader.export(AWS_ACCESS_KEY_ID=keys["accessKeyId"], AWS_SECRET_ACCESS_KEY=keys["secretAccessKey"])
