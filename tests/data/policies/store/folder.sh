# store: the folder /srv/backups of openbao/prod, for backup
# - New folders get the mode 0750 and files 0640, reduced by the umask. They belong to the user who
#   made the backup; root gives them to the folder's owner. Members of the group can read them,
#   which is enough to verify, list and download.
# - On Kubernetes, runs have the user and group 1000. Kubernetes gives them the volume (fsGroup), if
#   its type supports that.

# 1. The folder belongs to the user who makes backups, and nobody else may write there. Run as root,
#    this gives it to the service's user, bao-backup, if that user exists.
mkdir -p -m 0750 /srv/backups
if [ "$(id -u)" = 0 ] && id bao-backup > /dev/null 2>&1; then
  install -d -o bao-backup -g bao-backup -m 0750 /srv/backups
fi
