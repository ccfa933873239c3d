# store: the folder /srv/backups of openbao/prod, for read
# - A folder has no access keys. Mount it read-only for the reader, or give the reader a copy.
