# lifecycle: openbao/prod, for read
# - There is no retention policy: all backups are kept, so no rule to expire them is printed.
# - Folders have no lifecycle rules: runs and bao-backup prune apply retention.
