# store: the folder /srv/backups of openbao/prod, for backup
# - New folders get mode 0750 and files 0640, reduced by the umask. They are owned by the user who
#   took the backup, or by the folder's owner if that user is root. Members of the group can read
#   them, which is enough to verify, list and download.
# - On Kubernetes, runs use the user and group ID 1000. Kubernetes gives that group access to the
#   volume (fsGroup), if the volume type supports it.

# 1. Create the folder, writable only by the user who takes backups. When run as root, this makes
#    the service user, bao-backup, the owner, if that user exists. Otherwise an existing folder
#    keeps its owner and mode.
mkdir -p -m 0750 /srv/backups
if [ "$(id -u)" = 0 ] && id bao-backup > /dev/null 2>&1; then
  install -d -o bao-backup -g bao-backup -m 0750 /srv/backups
fi
