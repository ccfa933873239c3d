# lifecycle: openbao/prod, for backup
# - Lifecycle rules cannot express keepDaily 7: an age-based rule would delete backups that these
#   settings keep. There is therefore no rule for ordinary backups; runs or bao-backup prune must
#   apply retention.
# - If an earlier script set a rule that expires these backups, make sure that the rule is gone.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule
#   that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).

# 1. MinIO has no lifecycle rule for abandoned uploads. It removes them automatically, after one day
#    by default. Its setting api stale_uploads_expiry must be 24h or more.
