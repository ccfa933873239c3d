# store: the folder /srv/backups of openbao/prod, for backup
# - New folders get mode 0750 and files 0640, reduced by the umask. They are owned by the user who
#   took the backup, or by the folder's owner if that user is root. Members of the group can read
#   them, which is enough to verify, list and download.
# - On Kubernetes, runs use the user and group ID 1000. Kubernetes gives that group access to the
#   volume (fsGroup), if the volume type supports it.

# 1. Create the folder, writable only by the user who takes backups. When run as root, this makes
#    the service user, bao-backup, the owner, if that user exists. Of a folder that others use, it
#    gets only the cluster's subfolder. A group other than root's keeps its access to earlier
#    backups.
mkdir -p -m 0750 /srv/backups
if [ "$(id -u)" = 0 ] && id bao-backup > /dev/null 2>&1; then
  (
    set -e
    cd -P /srv/backups
    users=$(find . -prune '!' -user bao-backup '(' '!' -user root -o -perm -020 ')')
    content=$(find . -path ./openbao/prod -prune -o -path ./lost+found -prune -o '!' -path . '!' -path ./openbao \
      -print -quit)
    target=$PWD
    subfolder=${PWD%/}/openbao/prod
    if [ -n "$users$content" ]; then
      for part in openbao prod; do
        [ -d "./$part" ] || (umask 022; mkdir "./$part")
        expected=${PWD%/}/"$part"
        cd -P ./"$part"
        if [ "$PWD" != "$expected" ]; then
          printf 'warning: %s\n' \
            './openbao/prod leads through a link, so it keeps its owner, and backups will fail. Replace the link with a folder, or choose another target' >&2
          exit 0
        fi
      done
      readers=$(find . -prune '!' -group 0 '!' -empty)
      if [ -z "$readers" ]; then
        install -d -o bao-backup -g bao-backup -m 0750 .
      else
        chown bao-backup .
        chmod u+rwx,o-rwx .
      fi
    else
      readers=$(find . -prune '!' -group 0 '!' -empty)
      if [ -z "$readers" ]; then
        install -d -o bao-backup -g bao-backup -m 0750 .
      else
        chown bao-backup .
        chmod u+rwx,o-rwx .
      fi
      for part in openbao prod; do
        [ -d "./$part" ] || break
        expected=${PWD%/}/"$part"
        cd -P ./"$part"
        if [ "$PWD" != "$expected" ]; then
          printf 'warning: %s\n' \
            './openbao/prod leads through a link, so it keeps its owner, and backups will fail. Replace the link with a folder, or choose another target' >&2
          exit 0
        fi
        readers=$(find . -prune '!' -group 0 '!' -empty)
        if [ -z "$readers" ]; then
          install -d -o bao-backup -g bao-backup -m 0750 .
        else
          chown bao-backup .
          chmod u+rwx,o-rwx .
        fi
      done
    fi
    cd -P "$target"
    setpriv --reuid bao-backup --regid bao-backup --init-groups test -e "$PWD" || printf \
      'warning: the user bao-backup cannot reach %s, so its backups will fail. Let it enter the folders above that one, or choose another target\n' "$PWD" >&2
    for part in . openbao prod; do
      [ -d "./$part" ] || break
      cd -P ./"$part"
      setpriv --reuid bao-backup --regid bao-backup --init-groups test -r . -a -x . || printf \
        'warning: the user bao-backup cannot read and enter %s, so its backups will fail. Give it both permissions on that folder alone, or choose another target\n' "$PWD" >&2
    done
    setpriv --reuid bao-backup --regid bao-backup --init-groups test -w . || printf \
      'warning: the user bao-backup cannot write to %s, so its backups will fail. Give it write permission on that folder alone, or choose another target\n' "$PWD" >&2
    if [ "$PWD" = "$subfolder" ]; then
      found=$(find . '!' -user bao-backup -print -quit)
      [ "$found" = '' ] || printf 'warning: %s\n' \
        'the user bao-backup does not own the earlier backups in openbao/prod, so the service'"'"'s runs may fail. To give it only that subfolder, as root, run: (cd -P /srv/backups && own=${PWD%/}/openbao/prod && cd -P "$own" && [ "$PWD" = "$own" ] && chown -hR bao-backup .)' >&2
    fi
  )
fi
