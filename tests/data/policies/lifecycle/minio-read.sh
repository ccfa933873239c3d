# lifecycle: openbao/prod, for read
# - There is no retention policy: all backups are kept, so no rule to expire them is printed.
# - If an earlier script set a rule that expires these backups, make sure that the rule is gone.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule
#   that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).

# 1. MinIO has no lifecycle rule for abandoned uploads. It removes them automatically, after one day
#    by default. Its setting api stale_uploads_expiry must be 24h or more.
