"""Each login and each key of the site gets what `bao-backup policy` prints for it."""

import re

import yaml
from tests.servers.manual.document import login_secret, store_secrets


def print_policy(reader, options):
    """The script that `policy` prints with these options."""
    script = reader.site.home / "policy.sh"
    reader.run(f"bao-backup policy {options} > {script}")
    return script.read_text()


def paste_script(reader, script, document):
    """Have a printed script pasted for the user that its first line means, and store the backups' login."""
    site = reader.site
    role, secondary = re.match(r"# .*, for (\w+)(?:, target (\w+))?", script).groups()
    options = f"--target-name {secondary}" if secondary else f"--for {role}".removesuffix("--for backup")
    user = store_secrets(document).get(options, role)
    login = site.administrator.paste(script, user)
    if login and role == "backup":
        _fill_secret(site, login_secret(document), login)


def follow_policy(reader, command):
    """Run a `policy` command, and have its script pasted. Returns all that it printed."""
    script = reader.site.home / "policy.sh"
    advice = reader.run(f"{{ {command}\n}} > {script}")
    paste_script(reader, script.read_text(), reader.site.read_document())
    return advice + script.read_text()


def install(reader, document):
    """Make this the site's document, after its Secrets have got the permissions that it calls for."""
    site = reader.site
    draft = site.folder / "draft.yaml"
    draft.write_text(yaml.safe_dump(document))
    # A new Secret may change the others' permissions: one for `prune` ends the backups' permission to delete.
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
    """A token of the printed AppRole for restores."""
    script = print_policy(reader, f"server --for restore --config {reader.site.document} {options}")
    login = reader.site.administrator.paste(script)
    return reader.site.cluster.call_api("PUT", "auth/approle/login", login)["auth"]["client_token"]


def use_keys(reader, user, *policies):
    """Put keys into the shell that have the permissions of `policy store` with each of these options."""
    administrator = reader.site.administrator
    for options in policies:
        administrator.paste(print_policy(reader, f"store --config {reader.site.document} {options}"), user)
    keys = administrator.keys_of(user)
    reader.export(AWS_ACCESS_KEY_ID=keys["accessKeyId"], AWS_SECRET_ACCESS_KEY=keys["secretAccessKey"])
