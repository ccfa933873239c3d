"""The page in the safe, with one site's commands for each emergency."""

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
from bao_backup.core.snapshot.contents import CLOUD_SEALS, UNKNOWN_SEAL
from bao_backup.core.storage.providers import Provider
from bao_backup.core.storage.settings import CREDENTIAL_NAMES


class _Page(Template):
    delimiter = "@"  # the commands are full of dollar signs


_PAGE = _Page("""\
# The safe of @cluster

**Keep this folder away from the backup host, the bucket and the cluster.** Its private key decrypts every
backup, and its login can overwrite the cluster.

The backups are in `@target`.
To recover, you also need the seal's keys, access to the store, and the programs `bao-backup` and `@client`.
If this machine lacks `bao-backup`, see "Install bao-backup" below.

Always begin with "Start here". Then go to the section for your case:

| what happened | section |
|---|---|
| a secret is wrong or deleted | "A lost secret" |
| the cluster is running, but much of its data is wrong | "A roll-back" |
| a server still has its data, but there is no leader | "Most servers are gone" in the manual |
| all servers are gone, or their data is gone | "A lost cluster" |
| the machine that takes the backups is gone | "A lost host" |
| nothing, but you want to check that this safe works | "Test the safe" |

Finish with "Afterwards". The manual is the `docs` folder of bao-backup's source.

After any change to the backup set-up, follow "Update the safe". An update overwrites this page, so keep your
own notes in another file.

## Start here

If the store is lost, or a CA has changed, first read "A lost store or a changed CA" below.

Open `bash` in this folder. Paste the blocks one at a time, because some prompt for input. If the servers have
moved, correct their addresses in the first block. Use each server's own address, not a load balancer's.

```sh
@variables
```
@store_login@fallback_note
Choose a backup from before the damage. If that is not the newest backup, set `BACKUP` to its ID:

```sh
bao-backup list
BACKUP="latest"
```
@trust_note
## Test the safe

This dry run checks that the safe's private key and login can restore a backup. The cluster must be running.
The command changes nothing, although it prints the same plan and warnings as a real roll-back.

Keep the `< /dev/null`. Without it, the command could use your own login, and pass even though the safe's
login is broken. If the login fails, follow "Update the safe" below.

```sh
bao-backup restore "$BACKUP" --dry-run "${SERVERS[@@]}" --identity "$IDENTITY" < /dev/null
```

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

## A lost cluster

If a server still has its data, do not restore: see "Most servers are gone" in the manual.

If this is a rehearsal, first isolate the new servers from production and its databases. Otherwise, they
rotate production's passwords. Then work in a copy of this folder: put the new servers' addresses into its
`restore.yaml` in place of production's, and repeat "Start here" there, with those addresses in `SERVERS`.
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

## Redo revocations and rotations

A roll-back or the restore of a lost cluster undoes all revocations and rotations since the backup. Revoked
tokens, secret IDs and certificates are valid again. Rotated transit keys and database passwords have their
old values. People who were locked out can get in again: old passwords work, deleted users and removed group
members are back, and disabled entities are enabled.

Newer tokens, secret IDs, leases and renewals are gone, so their applications need new credentials. The
database users of the lost leases remain: drop them in the database.

This section is a summary. For the full commands, see the section of the same name in "Roll a cluster back" in
the manual. Run them with this safe's `identity.txt`, because the host's private key cannot decrypt a safety
backup that was taken with this safe.

**Keep the safety backup until you have finished: it may hold the only copy of the newer keys and passwords.**
Set `SAFETY` to its ID, which is in the undo command that the roll-back printed. **If it took you several
roll-backs to find the right backup, use the first one's safety backup**, and repeat by hand what you revoked
between them.

If you restored a lost cluster, there is no safety backup. Set `SAFETY` to the ID of the last backup from
before the restore, if that is newer than the restored backup. A backup from after the restore shows none of
the undone changes. If you have no newer backup, the newer transit key versions are lost, and you must reset
the passwords in the database.

**The safety backup also holds the bad change.** Restore individual items by name, never a whole engine, and
run each restore with `--dry-run` first. After an intrusion, review each revocation before you repeat it, set
new database passwords, and use recovered keys only to decrypt.

Log in as an administrator. Add `--identity "$IDENTITY" @open_keys` to each `bao-backup` command in these
steps. Also add `"${SERVERS[@@]}"` to each `secrets restore` command.@key_service_note

1. List the revoked tokens and secret IDs: `bao-backup secrets diff ID "$SAFETY" --revoked`, with the ID of
   the restored backup. Review every row, because the bad change may have revoked healthy logins.
   - Use a new token from `@client token create -namespace=/ -orphan -ttl=4h`, because the list may include
     your own. If your permissions come from an entity or a group, add `-policy=NAME`.
   - For each `revoke` row, run `@client write -namespace=/ PATH accessor=ACCESSOR`. For a secret ID, write
     `secret_id_accessor` instead of `accessor`.
   - The login of a `review` row still works, but revoking it could do harm. Read the row's cause first.
   - If you have no newer backup, or the restored backup has been deleted, search the audit log: see
     "Revoked logins without a newer backup" in the manual.
   - If you revoked a lost host's secret ID after the backup, revoke it again, too.
   - If you revoked the login of a copy of this safe after the backup, that login works again. Repeat the
     steps of "A copy of the safe in other hands" in the manual.
2. See what else was undone: `bao-backup secrets diff ID "$SAFETY"`. If users, entities or groups have
   changed, lock the same people out again. **A token that somebody has obtained with a revived secret ID or
   password since the restore stays valid, and is in no list.** Search the audit log for such logins, and
   revoke their tokens.
3. Revoke the certificates again: `bao-backup secrets restore "$SAFETY" pki/cert/ --recursive`.
4. Restore each rotated transit key under another name:
   `bao-backup secrets restore "$SAFETY" transit/keys/NAME --into transit/keys/NAME-recovered`.
   Rotate the original key again. Decrypt the newer data with the recovered key, and re-encrypt it with the
   original key. **Delete neither key.**
5. Restore each database connection whose password was rotated:
   `bao-backup secrets restore "$SAFETY" database/config/NAME --overwrite`. If the dry run shows an unwanted
   role, reset the password in the database instead, and write the new password to the connection. Then rotate
   each static role: `@client write -f database/rotate-role/NAME`.
6. Register and reload each plugin that was upgraded since the backup.

## A lost host

Work as root on the new host. Paste the blocks of "Start here", unless you have already done so in this shell.
Log in as an administrator with `@client login`, or use the root token from "A lost cluster". You also need
the access keys of both users of the store: the backup user and the prune user.

```sh
bao-backup init --production --safe . @init_options
```

The command creates a new login for backups, and a new drill identity, the private key with which the host
decrypts backups to test them. It does not change the safe.

If `clusters.yaml` has a `signing` section, follow "A signing key for a new host" below. Then follow the
remaining steps that the command printed. They include revoking the lost host's secret ID. Do that before
"Afterwards", while you are still logged in.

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

## What the safe contains

| file | what it is |
|---|---|
| `identity.txt` | the safe's identity: the private key that decrypts the backups |
| `clusters.yaml` | the backup host's configuration, for setting up a new host |
| `restore.yaml` | the configuration that the commands on this page use |
| `secrets` | the login for restores, the CA certificates, and the notification receivers |
| `cluster-id` | the ID of the cluster that this safe belongs to |
| `replaced` | the files that updates have replaced, if any |

## Update the safe

The safe holds copies of the host's settings. To refresh them, bring this folder to the backup host, and log
in as an administrator. Then, in this folder, run
`bao-backup init --production --update-safe --safe . --file @document`.

## Install bao-backup

On Debian and Ubuntu, install a release's package with `apt install ./bao-backup_*.deb`. It brings its own
Python, so keep a copy of it beside this folder.

From source, you need pipx and Python 3.14 or later, which Debian 12 and 13 and Ubuntu 24.04 lack. Download
the program `micromamba`, as mamba.readthedocs.io describes. Then run this as root, in the source folder:

```sh
umask 022
test -x /opt/python3.15/bin/python3 ||
  micromamba create --yes --prefix /opt/python3.15 --override-channels --channel conda-forge python=3.15
ln -sf /etc/ssl/certs/ca-certificates.crt /opt/python3.15/ssl/cert.pem
export PIPX_HOME=/opt/pipx PIPX_BIN_DIR=/usr/local/bin
pipx install --python /opt/python3.15/bin/python3 '.[notify,gcp,azure]'
```

For "A lost host", also create the service's user and folders: see "Production in six commands" in the manual.

## A lost store or a changed CA

If the store is lost, look for `secondaryTargets` in `clusters.yaml`. Copy the location of one secondary
target into `target` in `restore.yaml`, and use that target's access keys in "Start here". If `restore.yaml`
also has that target under `secondaryTargets`, remove it there.

If a CA has changed, put its new certificate into this folder. If the first block of "Start here" does not
name that file, run its command, too:

| CA of | file | command |
|---|---|---|
| the servers | `secrets/server-ca/ca.crt` | `export @{prefix}_CACERT="$PWD/secrets/server-ca/ca.crt"` |
| the store | `secrets/store/caCert` | `@export_store_ca` |

## A signing key for a new host

The safe does not contain the private signing key. If you sign your backups, a new host needs a new key:

1. Create the folder `secrets/NAME` on the host, where `NAME` is the name in `signing.secretRef`. Run
   `bao-backup key generate signing` in that folder. Give the folder and its files the same group and
   permissions as the others in `secrets`.
2. If the host's configuration has `trustedKeys`, add the printed public key. **Keep the old public keys**,
   because they verify the earlier backups.
3. If the lost host may be compromised, assume that its signing key was stolen. Set that key's `notAfter` to a
   time before the loss. An attacker can still backdate a backup, so treat all backups signed with that key as
   suspect. Remove the key once you have enough newer backups.
4. Follow "Update the safe", so that the commands on this page accept the new host's backups.
@untrusted_backups""")
_FALLBACK_NOTE = """
A fallback target may have the last backup, so the commands also read the `secondaryTargets` in
`restore.yaml`. If one of them has a `credentialsSecretRef`, put its access keys into the folder
`secrets/NAME`, as on the backup host, and remove them afterwards. Without the keys, the commands warn that
the target is unavailable.
"""
_TRUST_NOTE = """
`latest` is the newest backup that one of the `trustedKeys` in `restore.yaml` signed. If a command skips a
newer backup, or fails with `BackupNotTrusted`, first read "A backup is not trusted" at the end of this page.
"""
_UNTRUSTED_BACKUPS = """
## A backup is not trusted

A newer backup that was skipped is either a forgery, or signed with a key that is newer than this safe.
**Unless you know that the key was changed, treat the backup as a forgery**: do not use it, and find out who
can write to the store. Only restores refuse such a backup if you name it by its ID.

If the key was changed, get the new public key from a source that you trust, and never from the store. Save it
as `signing.pub`, and add `--trusted-key signing.pub` to each command that reads or pins a backup. That option
overrides the `trustedKeys` in `restore.yaml`. Update the safe afterwards.

Two kinds of backup have no signature: backups from before you enabled signing, and safety backups that were
taken with this safe. If you are sure that such a backup is yours, set `BACKUP` to its ID, and download it:

```sh
bao-backup download "$BACKUP" unsigned.snap --identity "$IDENTITY"
```

Then replace `"$BACKUP"` with `--from unsigned.snap` in the `bao-backup restore` command, or with
`unsigned.snap` in `bao-backup secrets restore`. Delete `unsigned.snap` afterwards.
"""
_KEY_SERVICE_LOGIN = """
The seal's key is in a cloud, so the next commands need **your own cloud login**, with permission to decrypt
with that key. Do not grant that permission to the backups' identity, which could then read every secret.
"""
_UNKNOWN_SEAL_LOGIN = """
**The seal's type is unknown**, because these servers only report that they unseal themselves. The `seal`
block in their configuration names it. For a transit seal, set `SEAL=(--transit URL --transit-token FILE)`.

If the key is in a cloud, the next commands need **your own cloud login**, with permission to decrypt with
that key. Do not grant that permission to the backups' identity, which could then read every secret. If the
store's credentials are for the same cloud, or the store has a private CA, first read "A cloud's key service"
in the manual.
"""
_DOWNLOAD_FIRST = _Page("""
If your own cloud login cannot read the store, or the store has a private CA, download the backup now. First
set `BACKUP` to the ID of one from before the damage, by its time in `bao-backup list`. Below, set `SECRET`,
but skip `secrets history`, which reads the store, and do not change `BACKUP` again. Delete `backup.snap`
afterwards. If you do not know when the damage happened, see "A cloud's key service" in the manual.

```sh
bao-backup download "$BACKUP" backup.snap --identity "$IDENTITY" && BACKUP="backup.snap"
```
@switch_login""")
_UNSET_STORE_LOGIN = _Page("""
In either case, unset the store's variables, so that they are not used for the key service. Then log in to the
cloud. For another backup or another section, delete `backup.snap`, open a new terminal, and begin again with
"Start here".

```sh
unset @names
```
""")
_KEY_SERVICE_NOTE = """
The key service needs your own cloud login, as "A lost secret" describes. If that section says to download the
backup, download both backups first, and name their files instead of their IDs."""
_UNKNOWN_SEAL_NOTE = """
"A lost secret" says how to set `SEAL`, and which login the key service needs."""
_STORE_LOGIN = _Page("""
Enter the store credentials that the host uses for backups:

```sh
for name in @names; do read -rsp "$name: " "$name"; echo; export "$name"; done
```
""")
_GOOGLE_LOGIN = """
Enter the path of the key file for the service account that makes backups:

```sh
read -erp "Key file: " GOOGLE_APPLICATION_CREDENTIALS; export GOOGLE_APPLICATION_CREDENTIALS
```
"""
_CLOUD_IDENTITY = _Page("""
The backup host accessed the store with its machine's cloud identity. Use a machine with the same identity,
or use your own cloud login, which needs read and write permission on the store.
To use your own login, @login.
""")
_OWN_LOGINS = {
    Provider.S3: "export `AWS_PROFILE`, or `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`",
    Provider.GCS: "run `gcloud auth application-default login`",
    Provider.AZURE: "run `az login`",
}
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
_FOR_SHAMIR = {"open_keys": "--unseal-keys -", "unseal_keys": " --unseal-keys -", "root_keys": "unseal keys"}
_FOR_AUTOMATIC_SEAL = {"open_keys": '"${SEAL[@]}"', "unseal_keys": "", "root_keys": "recovery keys"}
#: The server does not report where its seal's key is.
_SEAL_OPTIONS = {"static": "--static-key FILE", "transit": "--transit URL --transit-token FILE"}
_KMS_OPTIONS = "--kms KEY"
#: The store in the same cloud as each seal's key service.
_STORES_OF_SEALS = {"awskms": Provider.S3, "gcpckms": Provider.GCS, "azurekeyvault": Provider.AZURE}
#: Azure's credentials that work only for storage. Key Vault's client ignores them.
_AZURE_STORAGE_KEYS = frozenset({"accountKey", "connectionString", "sasToken"})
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
    has_fallbacks: bool = False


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
        product | seal | _key_service_parts(site),
        cluster=site.cluster,
        target=format_target_url(site.target),
        variables="\n".join(lines),
        export_store_ca=_export_store_ca(site.target),
        store_login=_store_login(site.target, site.credential_names),
        fallback_note=_FALLBACK_NOTE if site.has_fallbacks else "",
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
        lines.append(_export_store_ca(site.target))
    tls = {
        f"{prefix}_TLS_SERVER_NAME": connection.server_name,
        f"{prefix}_CLIENT_CERT": connection.client_cert_file,
        f"{prefix}_CLIENT_KEY": connection.client_key_file,
    }
    return lines + [f"export {name}={shell.quote(value)}" for name, value in tls.items() if value]


def _export_store_ca(target: Target) -> str:
    """Return the command that makes the shell trust the store's CA, besides the CAs that it has."""
    if target.provider is Provider.S3:
        return f'export AWS_CA_BUNDLE="$PWD/{layout.STORE_CA_FILE}"'
    # Not SSL_CERT_FILE: it replaces the shell's CAs, and `init` would write it into a new host's jobs.
    return f'export caCert="$(cat {layout.STORE_CA_FILE})"'


def _key_service_parts(site: Site) -> dict[str, str]:
    """Return the passages on the login to a cloud's key service. They are empty for other seals."""
    if site.seal_type == UNKNOWN_SEAL:
        return {"key_service_login": _UNKNOWN_SEAL_LOGIN, "key_service_note": _UNKNOWN_SEAL_NOTE}
    if site.seal_type not in CLOUD_SEALS:
        return {"key_service_login": "", "key_service_note": ""}
    download = _download_first(site) if _shares_login(site) else ""
    return {"key_service_login": _KEY_SERVICE_LOGIN + download, "key_service_note": _KEY_SERVICE_NOTE}


def _shares_login(site: Site) -> bool:
    """Whether the key service's client would use the store's credentials, identity or CA."""
    names = site.credential_names
    if not site.target.provider.facts.remote:
        return False
    if site.target.provider is not _STORES_OF_SEALS.get(site.seal_type):
        return False
    return "clientId" in names or _AZURE_STORAGE_KEYS.isdisjoint(names)


def _download_first(site: Site) -> str:
    """Return the steps that download the backup, and then unset the store's variables."""
    names = _store_variables(site.credential_names)
    if "caCert" in site.credential_names and site.target.provider is Provider.S3:
        names.append("AWS_CA_BUNDLE")
    unset = _UNSET_STORE_LOGIN.substitute(names=" ".join(names)) if names else ""
    return _DOWNLOAD_FIRST.substitute(switch_login=unset)


def _store_variables(names: Collection[str]) -> list[str]:
    """Return the variables that the page sets for these credentials of the store."""
    if "credentials.json" in names:
        return ["GOOGLE_APPLICATION_CREDENTIALS"]
    # A credential's second spelling is its variable. The CA has none.
    return [variable for name in names for variable in CREDENTIAL_NAMES[name][1:2]]


def _store_login(target: Target, names: Collection[str]) -> str:
    if "credentials.json" in names:
        return _GOOGLE_LOGIN
    if variables := _store_variables(names):
        return _STORE_LOGIN.substitute(names=" ".join(variables))
    login = _OWN_LOGINS.get(target.provider)
    return _CLOUD_IDENTITY.substitute(login=login) if login else ""
