"""The page in the safe, with one site's commands for each emergency."""

from __future__ import annotations

import re
from collections.abc import Collection
from string import Template
from typing import NamedTuple

from bao_backup.core import shell
from bao_backup.core.documents.connection import ConnectionSpec
from bao_backup.core.documents.target import Target
from bao_backup.core.documents.target_url import format_target_url
from bao_backup.core.products import VAULT
from bao_backup.core.setup import layout
from bao_backup.core.setup.logins import DEFAULT_ROLE_PREFIX
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import CREDENTIAL_NAMES


class _Page(Template):
    delimiter = "@"  # the commands are full of dollar signs


_PAGE = _Page("""\
# The safe of @cluster

**Keep this folder away from the backup host, the bucket and the cluster.** It decrypts every backup, and
its login can overwrite the cluster. The backups are in `@target`.
If that is lost, and `clusters.yaml` has `secondaryTargets`, put the location of one of them into the `target`
of `restore.yaml`, and use its keys.

| file | what it is |
|---|---|
| `identity.txt` | the private key that decrypts the backups |
| `clusters.yaml` | the host's document, for a new host |
| `restore.yaml` | the document for the commands below |
| `secrets` | the login for restores, the CAs, and the receivers |
| `cluster-id` | the ID of the cluster that this safe belongs to |
| `replaced` | the files that updates have replaced, if any |

These are copies. After any change, bring the safe to the host, log in as an administrator, and run
`bao-backup init --production --update-safe --safe . --file @document` in it.
That writes this page anew, so keep your own notes in another file.

You also need the seal's keys, access to the store, and the programs `bao-backup` and `@client`.

## Start here

Open `bash` in this folder, and paste the blocks one at a time: some ask a question. If the servers have
moved, correct their addresses in this block. Each needs its own address, not a load balancer's.
If a CA has changed, replace `secrets/server-ca/ca.crt`, or `secrets/store/caCert` for the store. If the block
names no such file, export `@{prefix}_CACERT` or `AWS_CA_BUNDLE` instead.

```sh
@variables
```
@store_login
Choose a backup from before the damage. For another than the newest, set `BACKUP` to its ID:

```sh
bao-backup list
BACKUP="latest"
```
@trust_note
## Test the safe

While the cluster runs, this checks that the safe's identity and login can restore. It changes nothing,
but prints the plan and the warnings of a real roll-back. Keep the `< /dev/null`: without it, your own login
could pass the test in place of the safe's. If the login fails, update the safe.

```sh
bao-backup restore "$BACKUP" --dry-run "${SERVERS[@@]}" --identity "$IDENTITY" < /dev/null
```

## A lost secret

The cluster runs, and everything else stays as it is. Log in with a token that may write the secret:

```sh
@client login -no-print
```

Put in the secret's path. If the newest backup has the damage too, set `BACKUP` to the ID that this shows
under `RESTORE FROM`:

```sh
SECRET="secret/app/db"
bao-backup secrets history "$SECRET" --identity "$IDENTITY" @open_keys
```

```sh
bao-backup secrets restore "$BACKUP" "$SECRET" "${SERVERS[@@]}" --identity "$IDENTITY" @open_keys
```

## A roll-back

The cluster runs, and **everything** goes back to the time of the backup. This uses the safe's login, and
takes a safety backup first. It warns of the nodes that need a restart afterwards, such as OpenBao's standbys,
so have the seal's keys at hand. If the safe's login fails, add `--token-file FILE` with an administrator's
token.

- **A roll-back is an outage.** Writes fail while the servers load the backup.
- Each server needs free disk space and free memory of about twice the backup's size.
- If sending the backup may take over 30 s, each server needs `http_read_timeout = "4h"` in its
  `listener` block.
- @roll_back_risk

```sh
bao-backup restore "$BACKUP" "${SERVERS[@@]}" --identity "$IDENTITY"
```

Follow the steps that it prints. **If it warns that a node is behind the leader, restart no node until that
one has caught up.** If it does not catch up, check its log and its free disk space. If a node is down, start
and unseal it first. The printed check needs an administrator's login to tell whether a standby is stale.

Then run this on the backup host, because a roll-back erases the login of a host that is newer than the
backup:

```sh
bao-backup check --config @document
```

If the login fails, create a secret ID as it says, and put that into the host's `secrets/login/secret_id`.

Continue with "Redo revocations and rotations" below. A roll-back also erases the safe's own login if that is
newer than the backup, so **update the safe afterwards**.

## A lost cluster

If a server still has its data, do not restore: see "Most servers are gone" in the manual.

1. Keep the old servers off, and stop any automatic unsealer. The restore reminds you with a warning.
2. Start new servers with empty data folders, the same seal, and the backup's version. Do not initialise
   them, and upgrade only after the restore. Their certificates must be from the CA in the first block, if it
   names one. Each needs free disk space and free memory of about twice the backup's size.
   Keep any `audit` blocks as they were at the time of the backup.
3. Until you are done, each needs `http_read_timeout = "4h"` in its `listener` block, and for the root token
   @root_token_setting.

For a rehearsal, first cut the servers off from production and its databases, or they rotate its passwords.
Then skip the pins and "A lost host".

```sh
bao-backup restore "$BACKUP" --init "${SERVERS[@@]}" --identity "$IDENTITY"@unseal_keys
```

Follow the steps that it prints. Keep retention from deleting the restored backup and the newest one:

```sh
bao-backup pin "$BACKUP" --until 30d
bao-backup pin latest --until 30d
```

Logins from the time of the backup work again. If you have none, make a root token from the @root_keys:

```sh
RECOVERY_TOKEN="$(bao-backup root-token "${SERVERS[@@]}")"
export @{prefix}_TOKEN="$RECOVERY_TOKEN"
```

```sh
@client operator raft list-peers
```

## Redo revocations and rotations

After a roll-back or a lost cluster, tokens, secret IDs and certificates that were revoked since the backup
are valid again. Transit keys and database passwords that were rotated since then have their old values.
The manual has all the commands, under this heading in "Roll a cluster back". Use this safe's identity with
them, because the host's does not decrypt a safety backup that was made here.

**Keep the safety backup until you have finished: it may hold the only copy of the newer keys and passwords.**
Set `SAFETY` to its ID, which is in the printed undo command. A lost cluster has no safety backup, so use a
newer backup than the restored one. If there is none, the newer key versions are lost, and you must reset the
passwords in the database.

**The safety backup also holds the bad change.** Restore only named items, never a whole engine, and run each
restore with `--dry-run` first. After an intrusion, review the revocations, set new database passwords, and
use recovered keys only to decrypt.

Log in as an administrator. Add `--identity "$IDENTITY" @open_keys` to each `bao-backup` command below,
and `"${SERVERS[@@]}"` to each restore.

1. Revoke the tokens and secret IDs again that the audit log shows as revoked, including a lost host's.
   The log has only hashes: `@client write sys/audit-hash/DEVICE input=ACCESSOR` prints an accessor's hash.
   Without the log, run `bao-backup browse "$SAFETY"`, and in its shell `@client list auth/token/accessors`.
   A token from before the restore was revoked if its accessor is missing there.
   If you locked out a copy of this safe after the backup, its login works again: repeat "A copy of the safe
   in other hands" in the manual.
2. See what else was undone: `bao-backup secrets diff ID "$SAFETY"`, with the ID of the restored backup.
3. Revoke the certificates again: `bao-backup secrets restore "$SAFETY" pki/cert/ --recursive`.
4. Restore each rotated transit key under another name:
   `bao-backup secrets restore "$SAFETY" transit/keys/NAME --into transit/keys/NAME-recovered`.
   Rotate the original key again. Decrypt the newer data with the recovered key, and encrypt it anew with the
   original one. **Delete neither key.**
5. Restore each database connection whose password was rotated:
   `bao-backup secrets restore "$SAFETY" database/config/NAME --overwrite`. If the dry run shows an unwanted
   role, reset the password in the database instead, and write it to the connection. Then rotate each static
   role: `@client write -f database/rotate-role/NAME`.
6. Register and reload each plugin that was upgraded since the backup.

## A lost host

On the new host, as root, paste "Start here" unless you have. You need the keys of both users of the store,
and the root token from above or an administrator's `@client login`:

```sh
bao-backup init --production --safe . @init_options
```

It makes a new login and a new drill identity, and prints the remaining steps. It leaves the safe as it is.

If `clusters.yaml` has `signing`, make a new signing key before those steps, because the safe has none:

1. Run `bao-backup key generate signing` in the host's `secrets/NAME`, a new folder with the name from
   `signing.secretRef`. Give the folder and its files the group and the modes of the other Secrets.
2. If the host's document has `trustedKeys`, add the printed public key. **Keep the old public keys**, because
   earlier backups need them.
3. If the lost host may be in other hands, so may its signing key. Set that key's `notAfter` to a time before
   the loss. A thief can still backdate a backup, so treat that key's backups as suspect, and remove the key
   once you have enough newer backups.
4. Update the safe, so that it accepts the new host's backups.

## Afterwards

If you made a root token in this shell, this revokes it. Every other token stays, also those that you made
with it:

```sh
if [ -n "$RECOVERY_TOKEN" ]; then
  printf %s "$RECOVERY_TOKEN" |
    @{prefix}_TOKEN="$RECOVERY_TOKEN" @client write auth/token/revoke-orphan token=-
fi
```

Close this shell. If you logged in on a machine that is not yours, delete `~/.vault-token`. Remove this folder
from the machine, once you know that you have another copy of it.
@untrusted_backups""")
_TRUST_NOTE = """
`latest` is the newest backup that one of the `trustedKeys` in `restore.yaml` signed. If a command skips a
newer backup, or fails with `BackupNotTrusted`, first read "A backup is not trusted" at the end of this page.
"""
_UNTRUSTED_BACKUPS = """
## A backup is not trusted

A newer backup that was skipped is either a forgery, or signed with a key that is newer than this safe.
**Unless you know that the key was changed, treat the backup as a forgery**: do not use it, and find out who
can write to the store. `download` and `secrets` do not refuse such a backup if you name it by its ID.

If the key was changed, get the new public key from a source that you trust, and never from the store. Save it
as `signing.pub`, and add `--trusted-key signing.pub` to each command that reads or pins a backup. That option
replaces the safe's keys. Update the safe afterwards.

A backup from before you began to sign has no signature, and neither has a safety backup that was made with
this safe. If you are sure that such a backup is yours, set `BACKUP` to its ID, and download it:

```sh
bao-backup download "$BACKUP" unsigned.snap --identity "$IDENTITY"
```

Then replace `"$BACKUP"` with `--from unsigned.snap` in the `bao-backup restore` command, and delete the file
afterwards.
"""
_STORE_LOGIN = _Page("""
Enter the keys of the store's user that makes backups:

```sh
for name in @names; do read -rsp "$name: " "$name"; echo; export "$name"; done
```
""")
_GOOGLE_LOGIN = """
Name the key file of the service account that makes backups:

```sh
read -erp "Key file: " GOOGLE_APPLICATION_CREDENTIALS; export GOOGLE_APPLICATION_CREDENTIALS
```
"""
_CLOUD_IDENTITY = _Page("""
The host reached the store with its machine's cloud identity. Use a machine that has the same one, or your own
login, which must be allowed to read and write there: @login.
""")
_OWN_LOGINS = {
    Provider.S3: "export `AWS_PROFILE`, or `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`",
    Provider.GCS: "run `gcloud auth application-default login`",
    Provider.AZURE: "run `az login`",
}
_FOR_OPENBAO = {
    "client": "bao",
    "prefix": "BAO",
    "root_token_setting": "`disable_unauthed_generate_root_endpoints = false` there",
    "roll_back_risk": """\
**If the options of an `audit` block have changed since the backup, first give the block a new name** on
  every server, and restart them one at a time. Otherwise the roll-back leaves no leader. Putting the old
  options back beforehand causes the same outage. The new name changes the hashes in the audit log.""",
}
_FOR_VAULT = {
    "client": "vault",
    "prefix": "VAULT",
    "root_token_setting": '`enable_unauthenticated_access = ["generate-root"]` at the top level (Vault 2)',
    "roll_back_risk": """\
In rare cases, Vault hangs: the leader logs `stopping raft active node`, and a minute later still no
  `pre-seal teardown complete`. If your seal has unseal keys, have their holders ready first. Then end the
  leader with `kill -9`, start it, and unseal it with the keys from before the restore.""",
}
_FOR_SHAMIR = {"open_keys": "--unseal-keys -", "unseal_keys": " --unseal-keys -", "root_keys": "unseal keys"}
_FOR_AUTOMATIC_SEAL = {"open_keys": '"${SEAL[@]}"', "unseal_keys": "", "root_keys": "recovery keys"}
#: The server does not report where its seal's key is.
_SEAL_OPTIONS = {"static": "--static-key FILE", "transit": "--transit URL --transit-token FILE"}
_KMS_OPTIONS = "--kms KEY"
#: What an update takes over from the former page. The pages of all releases have these forms.
_SEAL_LINE = re.compile(r"^[ \t]*(SEAL=\(([^)]*)\)[^\r\n]*)", re.MULTILINE)
_ROLE_PREFIX_OPTION = re.compile(r"^bao-backup init .* --role-prefix ([a-z0-9.-]+)", re.MULTILINE)


class Site(NamedTuple):
    """What the page says of its set-up."""

    cluster: str
    connection: ConnectionSpec
    product: str
    seal_type: str
    target: Target
    #: The names of the store's credentials, without their values.
    credential_names: Collection[str]
    #: The path of the host's document.
    document: str
    #: A new host's `init` must repeat it.
    role_prefix: str
    #: The line that sets SEAL, if the user has filled it in.
    seal: str | None = None
    has_trusted_keys: bool = False


def safe_page(site: Site) -> str:
    """Return the page as Markdown."""
    product = _FOR_VAULT if site.product == VAULT else _FOR_OPENBAO
    lines = _variables(site, product["prefix"])
    seal = _FOR_SHAMIR
    if site.seal_type != "shamir":
        seal = _FOR_AUTOMATIC_SEAL
        options = _SEAL_OPTIONS.get(site.seal_type, _KMS_OPTIONS)
        lines.append(
            site.seal or f"SEAL=({options})  # for a lost secret, fill in the key of the servers' seal"
        )
    prefix = () if site.role_prefix == DEFAULT_ROLE_PREFIX else ("--role-prefix", site.role_prefix)
    return _PAGE.substitute(
        product | seal,
        cluster=site.cluster,
        target=format_target_url(site.target),
        variables="\n".join(lines),
        store_login=_store_login(site.target, site.credential_names),
        trust_note=_TRUST_NOTE if site.has_trusted_keys else "",
        untrusted_backups=_UNTRUSTED_BACKUPS if site.has_trusted_keys else "",
        document=shell.quote(site.document),
        init_options=shell.join(("--file", site.document, *prefix)),
    )


def filled_in_seal(page: str) -> str | None:
    """Return the page's line that sets SEAL, unless it still has its placeholders."""
    match = _SEAL_LINE.search(page)
    return match[1] if match and match[2] not in (*_SEAL_OPTIONS.values(), _KMS_OPTIONS) else None


def role_prefix_of(page: str) -> str:
    """Return the prefix of the roles that the page's set-up was made with."""
    match = _ROLE_PREFIX_OPTION.search(page)
    return match[1] if match else DEFAULT_ROLE_PREFIX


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
    if "caCert" in site.credential_names:
        lines.append(f'export AWS_CA_BUNDLE="$PWD/{layout.STORE_CA_FILE}"')
    tls = {
        f"{prefix}_TLS_SERVER_NAME": connection.server_name,
        f"{prefix}_CLIENT_CERT": connection.client_cert_file,
        f"{prefix}_CLIENT_KEY": connection.client_key_file,
    }
    return lines + [f"export {name}={shell.quote(value)}" for name, value in tls.items() if value]


def _store_login(target: Target, names: Collection[str]) -> str:
    if "credentials.json" in names:
        return _GOOGLE_LOGIN
    # A credential's second spelling is its variable. The CA has none.
    variables = [variable for name in names for variable in CREDENTIAL_NAMES[name][1:2]]
    if variables:
        return _STORE_LOGIN.substitute(names=" ".join(variables))
    login = _OWN_LOGINS.get(target.provider)
    return _CLOUD_IDENTITY.substitute(login=login) if login else ""
