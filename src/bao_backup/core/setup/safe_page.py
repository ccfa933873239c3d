"""The page in the safe, with one site's commands for each emergency."""

import re
from collections.abc import Sequence
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.secondary_targets import describe_target
from bao_backup.core.products import VAULT
from bao_backup.core.setup import layout
from bao_backup.core.setup.logins import DEFAULT_ROLE_PREFIX
from bao_backup.core.setup.safe_appendix import APPENDIX, NEW_SIGNING_KEY, UNTRUSTED_BACKUPS
from bao_backup.core.setup.safe_seals import seal_passages, seal_variables
from bao_backup.core.setup.safe_stores import (
    Passage,
    SiteTarget,
    export_ca,
    list_targets,
    lost_target_sections,
    store_login,
)

_PAGE = Passage("""\
# The safe of @cluster

Last updated on @last_update. **Keep this folder away from the backup host, the stores and the cluster:** it
can decrypt every backup, and overwrite the cluster. To recover, you also need the seal's keys, access to a
target, and the programs `@client` and `bao-backup` (see "Install bao-backup" in `APPENDIX.md`).

@targets

| what happened | after "Start here", go to |
|---|---|
| all servers are gone, or their data is gone | "A lost cluster" |
| a secret is wrong or deleted | "A lost secret" |
| the cluster is running, but much of its data is wrong | "A roll-back" |
| a server still has its data, but there is no leader | "Most servers are gone" in the manual |
| the machine that takes the backups is gone | "A lost host" |@lost_target_case
| nothing, but you want to check this safe | "Test the safe" |

## Start here

Open `bash` in this folder, and paste the blocks one at a time.

```sh
@variables
```
@store_login
```sh
bao-backup list
BACKUP="latest"
```

**Stop if the newest backup is older than you expect.** This copy of the safe may be outdated: look for a
newer copy, and for backups that have moved. If the newest backup has the damage, set `BACKUP` to an earlier
one's ID.
@fallback_note@trust_note
If the servers have moved, correct `SERVERS`, with each server's own address and no load balancer's. If a
certificate is not trusted, see "A changed CA". Finish every case with "Afterwards". The manual is the `docs`
folder of bao-backup's source.

## A lost cluster

If a server still has its data, do not restore: see "Most servers are gone" in the manual.

If this is a rehearsal, first isolate the new servers from production and its databases. Otherwise, they
rotate production's passwords. Then work in a copy of this folder: put the new servers' addresses into its
`restore*.yaml` in place of production's, and repeat "Start here" there, with those addresses in `SERVERS`.
In a rehearsal, also skip step 1, any `pin` command and "A lost host".

1. Keep the old servers off. The restore prints a warning to remind you. Also stop any automatic unsealer.
2. Prepare new servers with empty data folders and the server version that the backup was taken from. Upgrade
   only after the restore. Each server needs free disk space and free memory of about twice the backup's size.
3. Configure the same seal and the same `audit` blocks, if any, as at the time of the backup. If the block in
   "Start here" names a CA for the servers, their certificates must be issued by that CA.
4. For the duration of the recovery, add `http_read_timeout = "4h"` to each server's `listener` block.
   To be able to generate a root token, also add
   @root_token_setting.
5. Start the servers, but do not initialise them.

Restore the backup:

```sh
bao-backup restore "$BACKUP" --init "${SERVERS[@@]}" --identity "$IDENTITY"@unseal_keys
```

Follow the steps that the command prints.

Logins from the time of the backup work again. If you have none, generate a root token from the @root_keys:

```sh
RECOVERY_TOKEN="$(bao-backup root-token "${SERVERS[@@]}")" &&
  export @{prefix}_TOKEN="$RECOVERY_TOKEN"
```

Check that every server has joined the cluster:

```sh
@client operator raft list-peers -namespace=/
```

Continue with "Redo revocations and rotations".

## A lost secret

These steps restore one secret into the running cluster, and change nothing else. Log in with a token that has
permission to write the secret:

```sh
@client login -no-print
```
@key_service_login
Set `SECRET` to the secret's path, and list its history:

```sh
SECRET="secret/app/db"
bao-backup secrets history "$SECRET" --identity "$IDENTITY" @open_keys
```

If the secret is also wrong or missing in the newest backup, set `BACKUP` to the ID that the history shows
under `RESTORE FROM`. Then restore the secret:

```sh
bao-backup secrets restore "$BACKUP" "$SECRET" "${SERVERS[@@]}" --identity "$IDENTITY" @open_keys
```

## A roll-back

A roll-back returns **everything** in the running cluster to the time of the backup. The command first takes a
safety backup of the current data. It uses the safe's login. If that login fails, add `--token-file FILE` with
an administrator's token.

- **A roll-back is an outage.** Writes fail while the servers load the backup.
- Have the seal's keys ready. Some nodes, such as OpenBao's standbys, need a restart afterwards. The command
  warns you which nodes are affected.
- Each server needs free disk space and free memory of about twice the backup's size.
- If sending the backup may take over 30 s, each server needs `http_read_timeout = "4h"` in its
  `listener` block.
- @roll_back_risk

Restore the backup, and note its ID. You need it afterwards to list the revoked logins, so the command pins
the backup for 30 days.

```sh
bao-backup restore "$BACKUP" "${SERVERS[@@]}" --identity "$IDENTITY"
```

Follow the steps that the command prints. **Restart no node until every node is up, unsealed and caught up
with the leader**: compare the Raft Applied Index in each node's status. If a node does not catch up, check
its log and its free disk space. Then restart every listed node, including any that was down. Log in as an
administrator before you run the printed `restore --find-out` command, or it cannot detect a stale standby.

A roll-back erases the backup host's login if that login was created after the backup. To test the login, run
this on the backup host:

```sh
bao-backup check --config @document
```

If the login fails, create a secret ID as the error describes, and save it in `secrets/login/secret_id` on the
host.

Continue with "Redo revocations and rotations" below. **Then follow "Update the safe"**, because a
roll-back also erases the safe's own login if it was created after the backup.

## Redo revocations and rotations

A restore undoes every revocation and rotation since the backup, so people who were locked out can get in
again. Follow the section of this name in `APPENDIX.md`.

**Keep the safety backup until you have finished: it may hold the only copy of the newer keys and passwords.**
It also holds the bad change, so restore only single items from it.

## A lost host

Work as root on the new host. Paste the first block of "Start here", unless this shell has it already. Log in
as an administrator with `@client login`, or use the root token from "A lost cluster". The command asks for
the stores' access keys, including those of the user that deletes old backups.

```sh
bao-backup init --production --safe . @init_options
```

It creates a new login and a new private key for drills, and keeps all earlier backups. Follow the steps that
it prints. Revoke the lost host's secret ID before "Afterwards", while you are still logged in.@signing_note

## Afterwards

If you generated a root token in this shell, revoke it with this block. All other tokens stay valid, including
those that you created with the root token:

```sh
if [ -n "$RECOVERY_TOKEN" ]; then
  printf %s "$RECOVERY_TOKEN" |
    @{prefix}_TOKEN="$RECOVERY_TOKEN" @client write -namespace=/ auth/token/revoke-orphan token=-
fi
```

Close this shell. If you logged in on a machine that is not yours, delete `~/.vault-token`. Remove this folder
from the machine, once you know that you have another copy of it.

## Test the safe

This dry run checks that the safe's private key and login can restore a backup. The cluster must be running.
The command changes nothing, although it prints the same plan and warnings as a real roll-back.

Keep the `< /dev/null`. Without it, the command could use your own login, and pass even though the safe's
login is broken. If the login fails, follow "Update the safe".@test_note

```sh
bao-backup restore "$BACKUP" --dry-run "${SERVERS[@@]}" --identity "$IDENTITY" < /dev/null
```

## Update the safe

The backup host warns when this safe is outdated. Bring this folder there, and log in as an administrator.
Then, in this folder, run
`bao-backup init --production --update-safe --safe . --file @document`.
Replace every older copy of the safe. An update overwrites this page, so keep your own notes in another file.

## A changed CA

Put the new certificate into its file in this folder, and run its command:

| CA of | file | command |
|---|---|---|
| the servers | `secrets/server-ca/ca.crt` | `export @{prefix}_CACERT="$PWD/secrets/server-ca/ca.crt"` |
@store_cas@lost_target""")
_LOST_TARGET_CASE = """
| the primary target is gone or down | "A lost primary target", **before** "Start here" |"""
_TEST_NOTE = """
To test a secondary target, repeat the command after its blocks in "A lost primary target"."""
_FALLBACK_NOTE = """
A fallback target may have the last backup. If the commands warn that one is unavailable, list its backups
with its blocks in "A lost primary target", and use that target if it has a newer backup.
"""
_TRUST_NOTE = """
`latest` is the newest backup that a trusted key signed. If a command skips a newer backup, or fails with
`BackupNotTrusted`, first read "A backup is not trusted" in `APPENDIX.md`.
"""
_SIGNING_NOTE = """
Before the first backup, follow "A signing key for a new host" in `APPENDIX.md`."""
_FOR_OPENBAO = {
    "client": "bao",
    "prefix": "BAO",
    "root_token_setting": "`disable_unauthed_generate_root_endpoints = false` to the `listener` block",
    "roll_back_risk": """\
**If the options of an `audit` block have changed since the backup, first give the block a new name** on
  every server, and restart the servers one at a time. Otherwise, the roll-back leaves the cluster without a
  leader. Do not put the old options back beforehand, because that causes the same outage. Renaming the block
  changes the hashes in the audit log.""",
}
_FOR_VAULT = {
    "client": "vault",
    "prefix": "VAULT",
    "root_token_setting": '`enable_unauthenticated_access = ["generate-root"]` at the top level (Vault 2)',
    "roll_back_risk": """\
In rare cases, Vault hangs during a roll-back. The leader logs `stopping raft active node`, and has not logged
  `pre-seal teardown complete` a minute later. If this happens and you use unseal keys, have the key holders
  ready before you act. Stop the hung leader with `kill -9`, start it again, and unseal it with the keys from
  before the restore.""",
}
#: What an update takes over from the former page. The pages of all releases have this form.
_ROLE_PREFIX_OPTION = re.compile(r"^bao-backup init .* --role-prefix ([a-z0-9.-]+)", re.MULTILINE)


class Site(NamedTuple):
    """What the safe's pages say of their set-up."""

    cluster: str
    connection: ConnectionSpec
    product: str
    seal_type: str
    #: The primary target first.
    targets: Sequence[SiteTarget]
    #: The path of the host's document.
    document: str
    #: A new host's `init` must repeat it.
    role_prefix: str
    #: The date of the safe's last change.
    last_update: str
    #: The line that sets SEAL, if the user has filled it in.
    seal: str | None = None
    signs: bool = False
    has_trusted_keys: bool = False
    has_fallbacks: bool = False


def safe_pages(site: Site) -> dict[str, str]:
    """Return the page and its appendix as Markdown, by their file names."""
    product = _FOR_VAULT if site.product == VAULT else _FOR_OPENBAO
    primary, *secondaries = site.targets
    prefix = () if site.role_prefix == DEFAULT_ROLE_PREFIX else ("--role-prefix", site.role_prefix)
    passages = {
        **product,
        **seal_passages(site.seal_type, primary),
        **_optional_passages(site),
        "cluster": site.cluster,
        "last_update": site.last_update,
        "targets": list_targets(primary, secondaries),
        "variables": "\n".join(_variables(site, product["prefix"])),
        "store_login": store_login(primary),
        "store_cas": "".join(_ca_row(store) for store in site.targets if store.target.provider.facts.remote),
        "document": shell.quote(site.document),
        "init_options": shell.join(("--file", site.document, *prefix)),
    }
    return {layout.SAFE_PAGE: _PAGE.substitute(passages), layout.SAFE_APPENDIX: APPENDIX.substitute(passages)}


def role_prefix_of(page: str) -> str:
    """Return the prefix of the roles that the page's set-up was made with."""
    match = _ROLE_PREFIX_OPTION.search(page)
    return match[1] if match else DEFAULT_ROLE_PREFIX


def _optional_passages(site: Site) -> dict[str, str]:
    """Return the passages that only some sites need. They are empty for the others."""
    primary, *secondaries = site.targets
    lost_target = lost_target_sections(primary, secondaries, site.document)
    groups = (
        (secondaries, {"lost_target_case": _LOST_TARGET_CASE, "test_note": _TEST_NOTE}),
        (secondaries, {"lost_target": lost_target}),
        (site.has_fallbacks, {"fallback_note": _FALLBACK_NOTE}),
        (site.signs, {"signing_note": _SIGNING_NOTE, "new_signing_key": NEW_SIGNING_KEY}),
        (site.has_trusted_keys, {"trust_note": _TRUST_NOTE, "untrusted_backups": UNTRUSTED_BACKUPS}),
    )
    return {name: text if applies else "" for applies, group in groups for name, text in group.items()}


def _ca_row(store: SiteTarget) -> str:
    return (
        f"| {describe_target(store.name)} | `{layout.store_ca_file(store.name)}` | `{export_ca(store)}` |\n"
    )


def _variables(site: Site, prefix: str) -> list[str]:
    connection = site.connection
    servers = [f"--to {shell.quote(address)}" for address in connection.addresses]
    if connection.allow_insecure:
        servers.append("--allow-insecure")
    lines = [
        f"SERVERS=({' '.join(servers)})",
        "unset BAO_ADDR BAO_TOKEN VAULT_TOKEN",
        f'export {prefix}_ADDR="${{SERVERS[1]}}"',
        f'export BAO_BACKUP_CONFIG="$PWD/{layout.SAFE_RESTORE_DOCUMENT}"',
        # Not BAO_BACKUP_IDENTITY: a new host's `check` and `drill` must use that host's own identity.
        f'IDENTITY="$PWD/{layout.SAFE_IDENTITY}"',
    ]
    if connection.ca_file:
        lines.append(f'export {prefix}_CACERT="$PWD/{layout.SERVER_CA_FILE}"')
    if site.targets[0].has_ca:
        lines.append(export_ca(site.targets[0]))
    tls = {
        f"{prefix}_TLS_SERVER_NAME": connection.server_name,
        f"{prefix}_CLIENT_CERT": connection.client_cert_file,
        f"{prefix}_CLIENT_KEY": connection.client_key_file,
    }
    lines += [f"export {name}={shell.quote(value)}" for name, value in tls.items() if value]
    return lines + seal_variables(site.seal_type, site.seal)
