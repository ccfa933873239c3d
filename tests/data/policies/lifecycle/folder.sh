# lifecycle: openbao/prod, for backup
# - There is no retention policy: all backups are kept, and no lifecycle rule expires any.
# - Folders have no lifecycle rules: runs and bao-backup prune apply retention.
