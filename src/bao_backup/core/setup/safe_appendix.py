"""The safe's second page, with what the first hour of an emergency does not need."""

from bao_backup.core.setup.safe_stores import Passage

APPENDIX = Passage("""\
# Appendix to the safe of @cluster

Begin with `README.md`. The commands here use the variables of its section "Start here".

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

## What the safe contains

| file | what it is |
|---|---|
| `identity.txt` | the safe's identity: the private key that decrypts the backups |
| `clusters.yaml` | the backup host's configuration, for setting up a new host |
| `restore.yaml` | the configuration that the commands in `README.md` use |
| `restore-NAME.yaml` | the same for each secondary target, if any |
| `secrets` | the login for restores, the CA certificates, and the notification receivers |
| `cluster-id` | the ID of the cluster that this safe belongs to |
| `last-update` | the date of the last change |
| `replaced` | the files that updates have replaced, if any |
@new_signing_key@untrusted_backups""")
NEW_SIGNING_KEY = """
## A signing key for a new host

The safe does not contain the private signing key. A new host needs a new key:

1. In the folder of the host's configuration, run `bao-backup key generate secrets/NAME/signing`, where `NAME`
   is the name in `signing.secretRef`.
2. If the host's configuration has `trustedKeys`, add the printed public key. **Keep the old public keys**,
   because they verify the earlier backups.
3. If the lost host may be compromised, assume that its signing key was stolen. Set that key's `notAfter` to a
   time before the loss. An attacker can still backdate a backup, so treat all backups signed with that key as
   suspect. Remove the key once you have enough newer backups.
4. Follow "Update the safe" in `README.md`, so that its commands accept the new host's backups.
"""
UNTRUSTED_BACKUPS = """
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
