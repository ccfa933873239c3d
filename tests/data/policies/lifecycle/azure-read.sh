# lifecycle: openbao/prod, for read
# - There is no retention policy: all backups are kept, so no rule to expire them is printed.
# - If an earlier script set a rule that expires these backups, make sure that the rule is gone.
# - If the bucket is versioned, deleted backups remain as noncurrent versions. Add a separate rule
#   that deletes those and, on S3, expired delete markers (NoncurrentVersionExpiration,
#   ExpiredObjectDeleteMarker).
# - Unfinished uploads from killed runs are not visible, and the store removes them after a week.
